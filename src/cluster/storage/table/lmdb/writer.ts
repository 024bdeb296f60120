import { isMainThread, type Worker } from 'node:worker_threads'
import { assert } from '../../../../foundation/assert.ts'
import { addExitGate, removeExitGate } from '../../../../runtime/node/exit-gate.ts'
import { tableError } from './environment.ts'
import type { PackedRows } from './overlay/packed-rows.ts'
import { startWriterThread } from './start-writer-thread.ts'
import type { WriterRequest, WriterResponse } from './writer-protocol.ts'

/** The main thread's end of the writer thread. */
export class Writer {
  readonly #worker: Worker
  readonly #directory: string
  readonly #abort: (reason: Error) => void
  readonly #waiting = new Map<number, (removed: number) => void>()
  #nextId = 1
  #isClosing = false
  #failed = false
  #onClosed: (() => void) | undefined

  constructor(directory: string, abort: (reason: Error) => void) {
    this.#directory = directory
    this.#abort = abort
    const exitGate = addExitGate()
    this.#worker = startWriterThread({ directory, exitGate, isTerminable: !isMainThread })
    this.#worker.on('message', (response: WriterResponse) => this.#answered(response))
    this.#worker.on('error', (error: Error) => {
      removeExitGate(exitGate)
      this.#fail(error)
    })
    this.#worker.on('exit', () => {
      removeExitGate(exitGate)
      if (this.#onClosed !== undefined) this.#onClosed()
      else this.#fail(new Error('the writer thread exited'))
    })
  }

  /** Calls `done` once the thread has opened LMDB. Other requests need not wait for this. */
  whenStarted(done: () => void): void {
    this.#worker.postMessage({ type: 'ping', id: this.#expect(done) } satisfies WriterRequest)
  }

  /**
   * Commits one transaction, storing each row under `prefix` plus its key. Until it is done, the rows' memory may be
   * read but not changed.
   */
  commit(
    prefix: Uint8Array,
    rows: readonly PackedRows[],
    metaKey: Uint8Array,
    meta: Uint8Array,
    done: () => void,
  ): void {
    const id = this.#expect(done)
    this.#worker.postMessage({ type: 'commit', id, prefix, rows, metaKey, meta } satisfies WriterRequest)
  }

  removeRange(from: Uint8Array, to: Uint8Array, rowsMax: number, done: (removed: number) => void): void {
    const id = this.#expect(done)
    this.#worker.postMessage({ type: 'remove-range', id, from, to, rowsMax } satisfies WriterRequest)
  }

  close(done: () => void): void {
    assert(!this.#isClosing, 'the writer is closed once')
    this.#isClosing = true
    this.#onClosed = done
    this.#worker.postMessage({ type: 'close' } satisfies WriterRequest)
  }

  #expect(done: (removed: number) => void): number {
    const id = this.#nextId++
    this.#waiting.set(id, done)
    return id
  }

  #answered({ id, removed, error }: WriterResponse): void {
    const done = this.#waiting.get(id)!
    this.#waiting.delete(id)
    if (error !== undefined) return this.#fail(error)
    if (!this.#failed) done(removed)
  }

  /**
   * Aborts the process when the writer thread fails. After a failed commit or sync, the content of the disk is unknown.
   */
  #fail(cause: { readonly message: string; readonly code?: unknown }): void {
    if (this.#failed) return
    this.#failed = true
    this.#abort(tableError(this.#directory, cause))
  }
}
