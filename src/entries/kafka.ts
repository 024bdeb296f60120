/**
 * `dure/engines/kafka`: stores topics in your Kafka cluster. It works with any store.
 *
 * ```ts
 * import { kafka } from 'dure/engines/kafka'
 * ```
 */
export { kafka } from '../engines/kafka/kafka.ts'
export type { KafkaOptions } from '../engines/kafka/options.ts'
