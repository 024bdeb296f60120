import type { Dure } from '../../app/dure.ts'
import type { BlockRuntime } from '../../blocks/core/block-context.ts'

/** One application process. A run opens a new one for each phase. */
export interface Application {
  readonly dure: Dure
  readonly runtime: BlockRuntime
}

/** One kind of data that operations must preserve. Its writes are numbered, and each can be verified independently of the others. */
export interface DataKind {
  /** Also names the keyspace, queue or topic that holds the data. */
  readonly name: string
  /** The title of this kind's row in the documentation. */
  readonly title: string
  /** Whether the write is acknowledged by a single node, so that the death of that node may lose it. */
  readonly hasSingleReplicaWrites?: boolean
  /** Whether a correct cluster may show a write late, because of stale reads or because a worker has to process it first. */
  readonly isEventual?: boolean
  /** The first key parts of the internal rows that it covers, such as `+queue`. */
  readonly spaces?: readonly string[]
  create?(application: Application, name: string): Promise<void>
  /** Resolves when write number `id` is acknowledged. */
  write(application: Application, name: string, id: number): Promise<unknown>
  /** Starts a worker. It runs only during verification, so its backlog has to survive the operation. */
  work?(application: Application, name: string): Promise<AsyncDisposable>
  /** Whether the write has taken effect exactly once. */
  has(application: Application, name: string, id: number): Promise<boolean>
}
