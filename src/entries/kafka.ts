/**
 * Topics in a Kafka that you have, beside any store.
 *
 * ```ts
 * import { kafka } from 'dure/engines/kafka'
 * ```
 */
export { kafka } from '../engines/kafka/kafka.ts'
export type { KafkaOptions } from '../engines/kafka/options.ts'
