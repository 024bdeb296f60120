import { described } from '../../foundation/described.ts'
import { limits, refuseArgument } from '../key-value/limits.ts'

/** What every event log accepts, and where it refuses. */
const logLimits = {
  /** Data, id and key of one event. A log on the store keeps it in one value, which holds some lines besides. */
  eventBytesMax: 1_000_000,
} as const

export function checkEventSize(sizeBytes: number): void {
  if (sizeBytes <= logLimits.eventBytesMax) return
  const advice = `at most ${logLimits.eventBytesMax} are accepted: store the rest in a keyspace, and publish its key`
  refuseArgument(`the event has ${sizeBytes} bytes`, advice)
}

export function checkEventKey(key: string): void {
  if (typeof key === 'string' && key.length <= limits.keyBytesMax && key.isWellFormed()) return
  const found = typeof key === 'string' ? `has ${key.length} characters` : `is ${described(key)}`
  refuseArgument(`the key of an event ${found}`, `use a text of at most ${limits.keyBytesMax} characters`)
}
