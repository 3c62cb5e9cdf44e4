# Drives rack-attack on redis-rb and on Rails' cache store. README.md has the protocol.
require 'redis'
require 'active_support'
require 'active_support/cache/redis_cache_store'
require 'rack/attack'

url = "redis://127.0.0.1:#{ARGV[0]}"
stores = { 'rack-attack' => Redis.new(url: url), 'rack-attack,rails' => ActiveSupport::Cache::RedisCacheStore.new(url: url) }
# A second argument is the manual's line, whose store is then the only one.
stores = { 'rack-attack' => eval(ARGV[1]) } if ARGV[1]
# Windows count from 1970, so a long one does not end during a test.
Rack::Attack.throttle('test', limit: 3, period: 1_000_000_000) { |request| request.env['HTTP_KEY'] }
app = Rack::Attack.new(->(_) { [200, {}, []] })

$stdout.sync = true
puts stores.keys.join(' ')
$stdin.each_line do |line|
  name, operation, key = line.split
  Rack::Attack.cache.store = stores.fetch(name)
  case operation
  when 'hit'
    env = Rack::MockRequest.env_for('/', 'HTTP_KEY' => key)
    puts "#{app.call(env)[0] == 200 ? 'allow' : 'deny'} #{env['rack.attack.throttle_data']['test'][:count]}"
  when 'reset'
    Rack::Attack.reset!
    puts 'done'
  else
    puts '-'
  end
rescue Redis::BaseError => e
  puts "error #{e.inspect}"
end
