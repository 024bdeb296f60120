import type { ConnectionOptions } from 'node:tls'
import { checkNames, type Misplaced, type Names } from '../../foundation/check-names.ts'
import { refuseClearText, type Secret } from '../../foundation/clear-text.ts'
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
   * How to read an integer beyond ±(2^53 − 1) in the JSON of another producer: as a `'string'` of its digits (the default),
   * or as the nearest `'number'`.
   */
  readonly largeIntegers?: 'string' | 'number'
  /**
   * Options for Node's `tls.connect`. `{}` enables TLS. `false` allows sending a PLAIN password beyond this machine
   * without TLS.
   */
  readonly tls?: ConnectionOptions | false | undefined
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
  tls: ['boolean', 'object'],
  sasl: true,
}

const misplaced: Misplaced = {
  ssl: 'to encrypt the connections, use "tls": {}, or the options of tls.connect; for plaintext, remove it',
}

const PASSWORD: Secret = {
  name: 'the password of Kafka',
  advice: 'pass tls: {} (DURE_KAFKA_TLS=1), or use SCRAM',
}

/** SCRAM does not send the password. */
export function refuseClearPassword({ tls, sasl }: KafkaOptions, addresses: readonly string[]): void {
  if (sasl && !/^SCRAM/.test(sasl.mechanism) && !tls && tls !== false) refuseClearText(PASSWORD, addresses)
}

export function checkKafkaOptions(options: KafkaOptions): void {
  checkNames('the options of kafka', options, names, misplaced)
  const { brokers, partitions = 1, replicas = 1, largeIntegers = 'string' } = options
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
  refuseClearPassword(options, brokers)
  if (largeIntegers !== 'string' && largeIntegers !== 'number')
    refuseArgument(`largeIntegers is ${described(largeIntegers)}`, "use 'string' or 'number'")
  for (const [name, value] of Object.entries({ partitions, replicas })) {
    if (Number.isSafeInteger(value) && value > 0) continue
    refuseArgument(`${name} is ${described(value)}`, 'use a whole number above 0')
  }
}
