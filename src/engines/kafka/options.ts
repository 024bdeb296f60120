import type { ConnectionOptions } from 'node:tls'
import { checkNames, type Names } from '../../foundation/check-names.ts'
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
  /**
   * Options for Node's `tls.connect`. `{}` enables TLS. `ssl`, as other clients call it, is ignored with a process
   * warning, like every unknown option.
   */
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

export function checkKafkaOptions(options: KafkaOptions): void {
  checkNames('the options of kafka', options, names)
  warnOfUnknownOptions(options)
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

/** An unknown option is not refused, and `ssl` is not applied, because a program may work with a plaintext listener. */
function warnOfUnknownOptions(options: KafkaOptions): void {
  for (const [name, value] of Object.entries(options)) {
    if (Object.hasOwn(names, name) || value === undefined || (name === 'ssl' && !value)) continue
    const advice =
      name === 'ssl' && !options.tls
        ? 'the connections are not encrypted, and neither is a password. Use "tls": {}, or the options of tls.connect'
        : `its options are ${Object.keys(names).join(', ')}`
    process.emitWarning(`kafka() ignores the option ${JSON.stringify(name)}: ${advice}`, {
      type: 'DureWarning',
      code: 'DURE_KAFKA_OPTION',
    })
  }
}
