//! lapin with confirms and acknowledgements. After any error it connects to the next node.

use futures_lite::{StreamExt, future};
use lapin::options::{BasicPublishOptions, QueueDeclareOptions};
use lapin::{BasicProperties, Channel, Confirmation, Connection, Result};
use std::time::Duration;
use tokio::time::sleep;

const QUEUE: &str = "entries";

async fn publish(channel: Channel, number: &mut u64) -> Result<()> {
    channel.confirm_select(Default::default()).await?;
    loop {
        sleep(Duration::from_millis(20)).await;
        *number += 1;
        let entry = format!("queue {number}");
        let options = BasicPublishOptions { mandatory: true, immediate: false };
        let persistent = BasicProperties::default().with_delivery_mode(2);
        let confirm = channel.basic_publish("".into(), QUEUE.into(), options, entry.as_bytes(), persistent).await?;
        if confirm.await? == Confirmation::Ack(None) {
            println!("safe {entry}");
        }
    }
}

async fn consume(channel: Channel) -> Result<()> {
    channel.basic_qos(10, Default::default()).await?;
    let mut consumer = channel.basic_consume(QUEUE.into(), "".into(), Default::default(), Default::default()).await?;
    while let Some(delivery) = consumer.try_next().await? {
        println!("got {}", String::from_utf8_lossy(&delivery.data));
        delivery.ack(Default::default()).await?;
    }
    Ok(())
}

async fn work_at(node: &str, number: &mut u64) -> Result<()> {
    let connection = Connection::connect(&format!("amqp://guest:guest@{node}/lapin"), Default::default()).await?;
    let channel = connection.create_channel().await?;
    channel.queue_declare(QUEUE.into(), QueueDeclareOptions::durable(), Default::default()).await?;
    future::or(publish(channel, number), consume(connection.create_channel().await?)).await
}

fn main() {
    let nodes = std::env::var("NODES").expect("NODES lists the nodes");
    tokio::runtime::Runtime::new().expect("the runtime starts").block_on(async {
        let mut number = 0;
        for node in nodes.split(',').cycle() {
            let end = work_at(node, &mut number).await;
            eprintln!("{node}: {end:?}");
            sleep(Duration::from_millis(200)).await;
        }
    });
}
