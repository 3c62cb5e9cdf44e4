//! Drives redis-rs with its defaults. ../README.md has the protocol.
use redis::{Client, Cmd, Connection, RedisResult, Value};

fn flat(value: &Value) -> String {
    match value {
        Value::Array(items) => items.iter().map(flat).collect::<Vec<_>>().join(" "),
        Value::Int(n) => n.to_string(),
        Value::BulkString(text) => String::from_utf8_lossy(text).trim().to_owned(),
        other => format!("{other:?}"),
    }
}

fn command(words: &[&str]) -> Cmd {
    let mut command = redis::cmd(words[0]);
    command.arg(&words[1..]);
    command
}

fn answer(client: &Client, connection: &mut Option<Connection>, words: &[&str]) -> RedisResult<String> {
    let connection = match connection {
        Some(open) => open,
        None => connection.insert(client.get_connection()?),
    };
    match words[0] {
        "call" => command(&words[1..]).query(connection).map(|reply| flat(&reply)),
        "pipe" => {
            let n: usize = words[1].parse().expect("a count");
            let mut pipeline = redis::pipe();
            for _ in 0..n {
                pipeline.add_command(command(&words[2..]));
            }
            let replies: Vec<Vec<i64>> = pipeline.query(connection)?;
            let allowed = replies.iter().filter(|reply| reply[0] == 0).count();
            Ok(format!("{allowed} {} 0", n - allowed))
        }
        _ => Ok(include_str!("../Cargo.toml").split("\"=").nth(1).and_then(|rest| rest.split('"').next()).unwrap_or("?").to_owned()),
    }
}

fn main() -> RedisResult<()> {
    let args: Vec<String> = std::env::args().collect();
    let client = Client::open(format!("redis://{}:{}@{}:{}", args[3], args[4], args[1], args[2]))?;
    let mut connection = None;
    for line in std::io::stdin().lines().map_while(Result::ok).take_while(|line| line != "quit") {
        match answer(&client, &mut connection, &line.split(' ').collect::<Vec<_>>()) {
            Ok(text) => println!("ok {text}"),
            Err(error) => {
                if error.is_io_error() {
                    connection = None;
                }
                println!("err {}", error.to_string().replace('\n', " "));
            }
        }
    }
    Ok(())
}
