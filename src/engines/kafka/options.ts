import type { ConnectionOptions } from 'node:tls'
import { checkNames, type Misplaced, type Names } from '../../foundation/check-names.ts'
import { described } from '../../foundation/text/described.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'

export interface KafkaOptions {
  /** Seed brokers. The others are discovered from them. */
  readonly brokers: readonly string[]
  /** The number of partitions of a topic that Dure creates (default 12). */
  readonly partitions?: number
  /** The replication factor of a topic that Dure creates. Defaults to the brokers' setting. */
  readonly replicas?: number
  /**
   * How to read an integer beyond ±(2^53 − 1) in the JSON of another producer: as a `'string'` of its digits, or as the
   * nearest `'number'`. By default it is a number, and Dure logs a warning.
   */
  readonly largeIntegers?: 'string' | 'number'
  /** Options for Node's `tls.connect`. `{}` enables TLS. Other clients call this option `ssl`, which is refused. */
  readonly tls?: ConnectionOptions
  /** `{ mechanism, username, password }`, with the mechanism PLAIN, SCRAM-SHA-256 or SCRAM-SHA-512. */
  readonly sasl?: {
    readonly mechanism: 'PLAIN' | 'SCRAM-SHA-256' | 'SCRAM-SHA-512'
    readonly username: string
    readonly password: string
  }
}

const names: Names<KafkaOptions> = {
  brokers: true,
  partitions: true,
  replicas: true,
  largeIntegers: true,
  tls: true,
  sasl: true,
}

const misplaced: Misplaced = {
  ssl: 'to encrypt the connections, use "tls": {}, or the options of tls.connect; for plaintext, remove it',
}

export function checkKafkaOptions(options: KafkaOptions): void {
  checkNames('the options of kafka', options, names, misplaced)
  refuseUnknownOptions(options)
  const { brokers, partitions = 1, replicas = 1, largeIntegers = 'number' } = options
  if (
    !Array.isArray(brokers) ||
    brokers.length === 0 ||
    !brokers.every((each) => /^[^\s@]+:\d+$/.test(String(each)))
  ) {
    refuseArgument(
      `brokers is ${described(brokers)}`,
      "give their addresses, for example ['127.0.0.1:9092']; credentials belong in sasl",
    )
  }
  if (largeIntegers !== 'string' && largeIntegers !== 'number')
    refuseArgument(`largeIntegers is ${described(largeIntegers)}`, "use 'string' or 'number'")
  for (const [name, value] of Object.entries({ partitions, replicas })) {
    if (Number.isSafeInteger(value) && value > 0) continue
    refuseArgument(`${name} is ${described(value)}`, 'use a whole number above 0')
  }
}

/** Other Kafka clients have many more options, and ignoring one could weaken the connection's security or durability. */
function refuseUnknownOptions(options: KafkaOptions): void {
  for (const [name, value] of Object.entries(options)) {
    if (Object.hasOwn(names, name) || value === undefined) continue
    refuseArgument(
      `kafka() has no option ${JSON.stringify(name)}`,
      `remove it; the options are ${Object.keys(names).join(', ')}`,
    )
  }
}
