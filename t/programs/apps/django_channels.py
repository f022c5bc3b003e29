"""Django Channels, with both of its layers for Redis: URL URL URL."""
import asyncio
import sys
from channels.exceptions import ChannelFull
from channels_redis.core import RedisChannelLayer
from channels_redis.pubsub import RedisPubSubChannelLayer

hosts = [[url] for url in sys.argv[1:]]


async def queued():
    layers = [RedisChannelLayer(host, capacity=3) for host in hosts]
    channels = [await layer.new_channel() for layer in layers]
    waiting = asyncio.create_task(layers[1].receive(channels[1]))
    await layers[2].send(channels[1], {'text': 'direct'})
    print((await waiting)['text'])

    for layer, channel in zip(layers, channels):
        await layer.group_add('room', channel)
    await layers[1].group_send('room', {'text': 'to all'})
    print(', '.join([(await layer.receive(channel))['text'] for layer, channel in zip(layers, channels)]))

    try:
        for sent in range(10):
            await layers[sent % 3].send('unread', {})
    except ChannelFull:
        print('full after', sent)
    for layer in layers:
        await layer.flush()


async def published():
    receiver, sender = (RedisPubSubChannelLayer(host) for host in hosts[1:])
    channel = await receiver.new_channel()
    await receiver.group_add('room', channel)
    waiting = asyncio.create_task(receiver.receive(channel))
    while not waiting.done():  # the layer does not wait until its subscription is confirmed
        await sender.group_send('room', {'text': 'published'})
        await asyncio.wait([waiting], timeout=0.05)
    print(waiting.result()['text'])
    await receiver.flush()
    await sender.flush()


asyncio.run(queued())
asyncio.run(published())
