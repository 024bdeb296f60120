import { DureError } from '../../foundation/errors.ts'

/**
 * Thrown by an event log that has waited in vain for a partition's leader or replicas. The log itself is reachable, so
 * the same call would fail in any other process.
 */
export class PartitionUnavailableError extends DureError {}
