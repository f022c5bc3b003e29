# sidekiq.rb PORT QUEUE JOBS SECONDS - the client of bench_writes's row "sidekiq".
# It keeps JOBS jobs under way for ten threads of Sidekiq: each job adds the next one. It prints the jobs a second, and
# the number of all jobs.
require 'sidekiq/cli'

port, QUEUE, jobs, seconds = ARGV
ENV['REDIS_URL'] = "redis://127.0.0.1:#{Integer(port)}"
ENV.delete('REDIS_PROVIDER')
Redis.silence_deprecations = true if defined?(Redis) && Redis.respond_to?(:silence_deprecations=)
DONE = Thread::Queue.new

class Job
  include Sidekiq::Worker
  sidekiq_options queue: QUEUE

  def perform(data)
    DONE << true
    Job.perform_async(data)
  end
end

def now = Process.clock_gettime(Process::CLOCK_MONOTONIC)

Sidekiq.configure_server do |config|
  config.logger.level = Logger::ERROR
  config.on(:startup) do
    Thread.new do
      Integer(jobs).times { Job.perform_async('x' * 100) }
      sleep 0.01 while DONE.size < 2 * Integer(jobs)
      before, start = DONE.size, now
      sleep Float(seconds)
      $stdout.syswrite("#{(DONE.size - before) / (now - start)} #{DONE.size}\n")
      exit!(0)
    end.abort_on_exception = true
  end
end

# Sidekiq requires the file with the jobs, which is this one.
$LOADED_FEATURES << File.realpath(__FILE__)
Sidekiq::CLI.instance.parse(['-r', File.realpath(__FILE__), '-c', '10', '-q', QUEUE, '-e', 'production'])
Sidekiq::CLI.instance.run
