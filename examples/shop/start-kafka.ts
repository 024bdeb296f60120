import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { findKafka, KafkaServer } from '../../bench/contenders/kafka/kafka-server.ts'

/** Starts a temporary broker for the example. */
export async function startKafka(): Promise<AsyncDisposable & { readonly address: string }> {
  const found = findKafka()
  if (found === undefined) {
    throw new Error(
      'Kafka was not found. Unpack a release from https://kafka.apache.org/downloads, set KAFKA_HOME to its directory and put java in the PATH, or give the address of a running broker: `--kafka 127.0.0.1:9092`',
    )
  }
  const directory = mkdtempSync(join(tmpdir(), 'dure-shop-kafka-'))
  const server = await KafkaServer.start(found, directory)
  return {
    address: `127.0.0.1:${server.port}`,
    async [Symbol.asyncDispose]() {
      await server.stop()
      rmSync(directory, { recursive: true, force: true })
    },
  }
}
