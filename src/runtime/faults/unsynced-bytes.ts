import type { DiskCallback, DiskError, DiskFile } from '../disk.ts'

type Change =
  | { readonly kind: 'write'; readonly offsetBytes: number; readonly bytes: Uint8Array }
  | { readonly kind: 'truncate'; readonly sizeBytes: number }

/**
 * The bytes of one file: those on the underlying disk, plus the unsynced changes in memory. Changes are flushed in
 * order, one sync at a time. They are idempotent, so a read is correct even if a change is both on the disk and still
 * in memory.
 */
export class UnsyncedBytes {
  readonly #underlying: DiskFile
  readonly #changes: Change[] = []
  #sizeBytes: number
  #isSyncing = false
  #waiting: DiskCallback[] = []

  constructor(below: DiskFile) {
    this.#underlying = below
    this.#sizeBytes = below.sizeBytes
  }

  get sizeBytes(): number {
    return this.#sizeBytes
  }

  /** Whether a crash now would lose nothing. */
  get isSynced(): boolean {
    return this.#changes.length === 0 && !this.#isSyncing
  }

  write(offsetBytes: number, bytes: Uint8Array, done: DiskCallback): void {
    this.#keep(offsetBytes, bytes)
    queueMicrotask(() => done(undefined))
  }

  truncate(sizeBytes: number, done: DiskCallback): void {
    this.#changes.push({ kind: 'truncate', sizeBytes })
    this.#sizeBytes = sizeBytes
    queueMicrotask(() => done(undefined))
  }

  writeSynced(offsetBytes: number, bytes: Uint8Array, done: DiskCallback): void {
    if (this.isSynced) {
      this.#sizeBytes = Math.max(this.#sizeBytes, offsetBytes + bytes.length)
      this.#underlying.writeSynced(offsetBytes, bytes, done)
      return
    }
    this.#keep(offsetBytes, bytes)
    this.sync(done)
  }

  sync(done: DiskCallback): void {
    this.#waiting.push(done)
    if (!this.#isSyncing) this.#syncNext()
  }

  read(offsetBytes: number, lengthBytes: number, done: DiskCallback<Uint8Array>): void {
    const changes = this.#changes.slice()
    const found = new Uint8Array(Math.max(0, Math.min(lengthBytes, this.#sizeBytes - offsetBytes)))
    this.#underlying.read(offsetBytes, lengthBytes, (error, bytes) => {
      if (error !== undefined) return done(error, bytes)
      found.set(bytes.subarray(0, found.length))
      for (const change of changes) overlay(found, offsetBytes, change)
      done(undefined, found)
    })
  }

  close(done: DiskCallback): void {
    this.#underlying.close(done)
  }

  #keep(offsetBytes: number, bytes: Uint8Array): void {
    // Copied, because the caller may reuse its buffer.
    this.#changes.push({ kind: 'write', offsetBytes, bytes: bytes.slice() })
    this.#sizeBytes = Math.max(this.#sizeBytes, offsetBytes + bytes.length)
  }

  #syncNext(): void {
    const waiting = this.#waiting
    if (waiting.length === 0) return
    this.#waiting = []
    this.#isSyncing = true
    const count = this.#changes.length
    const end = (error: DiskError | undefined): void => {
      this.#isSyncing = false
      if (error === undefined) this.#changes.splice(0, count)
      for (const done of waiting) done(error)
      if (!this.#isSyncing) this.#syncNext()
    }
    this.#writeThrough(0, count, (error) => (error === undefined ? this.#underlying.sync(end) : end(error)))
  }

  #writeThrough(at: number, count: number, done: DiskCallback): void {
    if (at === count) return done(undefined)
    const change = this.#changes[at]!
    const next: DiskCallback = (error) =>
      error === undefined ? this.#writeThrough(at + 1, count, done) : done(error)
    if (change.kind === 'write') this.#underlying.write(change.offsetBytes, change.bytes, next)
    else this.#underlying.truncate(change.sizeBytes, next)
  }
}

/** Applies a change to `target`, which holds the file's bytes from `offsetBytes` on. */
function overlay(target: Uint8Array, offsetBytes: number, change: Change): void {
  if (change.kind === 'truncate') {
    target.fill(0, Math.min(target.length, Math.max(0, change.sizeBytes - offsetBytes)))
    return
  }
  const from = Math.max(0, offsetBytes - change.offsetBytes)
  const at = Math.max(0, change.offsetBytes - offsetBytes)
  if (from >= change.bytes.length || at >= target.length) return
  target.set(change.bytes.subarray(from, from + target.length - at), at)
}
