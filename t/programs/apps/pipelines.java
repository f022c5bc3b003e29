// Sends pipelines with Jedis: PORT NAME GO SIZE...
// t/programs/repeated_pipelines.t describes the arguments.
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import redis.clients.jedis.Jedis;

class Pipelines {
	static final int TIMEOUT_MS = 3_600_000;

	static void send(Jedis client, String key, int count) {
		var pipeline = client.pipelined();
		var readFirst = System.getenv("READ_FIRST");
		if (readFirst != null)
			pipeline.get(readFirst);
		for (int i = 0; i < count; i++)
			pipeline.incr(key);
		pipeline.syncAndReturnAll().stream().filter(Exception.class::isInstance).limit(1).forEach(System.out::println);
	}

	public static void main(String[] args) throws InterruptedException {
		var senders = new ArrayList<Thread>();
		for (var size : List.of(args).subList(3, args.length)) {
			var client = new Jedis("127.0.0.1", Integer.parseInt(args[0]), TIMEOUT_MS);
			client.ping();
			senders.add(new Thread(() -> send(client, args[1] + ":" + size, Integer.parseInt(size))));
		}
		System.out.println("connected");
		while (!Files.exists(Path.of(args[2])))
			Thread.sleep(50);
		senders.forEach(Thread::start);
	}
}
