import { driverError } from '../../foundation/driver-error.ts'
import type { EventEngine } from '../../ports/event-log/event-engine.ts'
import type { KafkaPackage } from './connections.ts'
import { KafkaEventLog } from './kafka-event-log.ts'
import { checkKafkaOptions, type KafkaOptions } from './options.ts'

/**
 * Stores topics in an existing Kafka cluster. All other data stays in the store. This function does not connect.
 *
 * ```ts
 * import { kafka } from 'dure/engines/kafka'
 * const dure = await open({ directory: './data', events: kafka({ brokers: ['127.0.0.1:9092'] }) })
 * ```
 *
 * Errors: `invalid` for invalid options; on opening, `unsupported` without the package `@platformatic/kafka`.
 */
export function kafka(options: KafkaOptions): EventEngine {
  checkKafkaOptions(options)
  return {
    name: 'kafka',
    open: async () => new KafkaEventLog(await load(), options),
  }
}

async function load(): Promise<KafkaPackage> {
  try {
    // The main entry's copies of the codecs print a deprecation warning.
    return { ...(await import('@platformatic/kafka')), ...(await import('@platformatic/kafka/apis')) }
  } catch (cause) {
    throw driverError(
      '@platformatic/kafka',
      cause,
      'topics on Kafka need a package that is not installed: npm install @platformatic/kafka',
    )
  }
}
