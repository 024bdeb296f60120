import type { KeyValueStore, Operation } from '../../ports/key-value/key-value-store.ts'
import { INLINE_BYTES_MAX } from './history/record-rows.ts'
import { kindOf } from './job-rows.ts'

// A job's data and its result can have a megabyte each, which is more than one commit holds on every engine.

/** The size from which a commit of Dure's own leaves out the parts of a record. It has room for one full row. */
const COMPLETION_BYTES_MAX = 1_200_000
/** The largest part that is added to the application's own transaction, which needs room for its other writes. */
const CONFIRMED_PART_BYTES_MAX = 256 << 10

interface Writes {
  readonly operations: readonly Operation[]
  readonly prepare?: (() => Promise<void>) | undefined
}

const sizeOf = (operation: Operation): number => (operation.kind === 'put' ? operation.value.length : 0)

const isPart = (operation: Operation, bytesMin = INLINE_BYTES_MAX): boolean =>
  sizeOf(operation) > bytesMin && kindOf(operation.key) === 'archive-part'

/** Stores the parts that do not fit into a commit ahead of it. No reader finds a part whose record is never written. */
export function withPartsFirst(store: KeyValueStore, writes: Writes): Writes {
  if (!writes.operations.some((operation) => isPart(operation))) return writes
  let sizeBytes = writes.operations.reduce((sum, operation) => sum + sizeOf(operation), 0)
  const first = writes.operations.filter((operation) => {
    if (sizeBytes <= COMPLETION_BYTES_MAX || !isPart(operation)) return false
    sizeBytes -= sizeOf(operation)
    return true
  })
  return {
    operations: writes.operations.filter((operation) => !first.includes(operation)),
    async prepare() {
      await writes.prepare?.()
      for (const part of first) await store.commit({ operations: [part] })
    },
  }
}

/** Separates the parts that `tx.confirm` leaves to its worker. The jobs of a batch share one commit, so they leave all. */
export function splitConfirmation(
  all: readonly Operation[],
  isBatched: boolean,
): { readonly operations: readonly Operation[]; readonly parts: readonly Operation[] } {
  const parts = all.filter((each) => isPart(each, isBatched ? INLINE_BYTES_MAX : CONFIRMED_PART_BYTES_MAX))
  return { operations: parts.length === 0 ? all : all.filter((each) => !parts.includes(each)), parts }
}
