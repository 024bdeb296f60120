/**
 * The callback of a disk request. The value is valid only if there is no error. It is always called asynchronously,
 * after the requesting method has returned.
 */
export type DiskCallback<Value = void> = (error: DiskError | undefined, value: Value) => void

/** A failed disk request. `reason` is stable; `message` names the path. */
export class DiskError extends Error {
  override readonly name = 'DiskError'
  readonly reason: 'full' | 'read-only' | 'missing' | 'exists' | 'locked' | 'failed'
  readonly path: string

  constructor(reason: DiskError['reason'], path: string, message: string, cause?: unknown) {
    super(message, cause === undefined ? undefined : { cause })
    this.reason = reason
    this.path = path
  }
}

/**
 * The files of one data directory. Paths are relative to it and use `/`. A file's bytes are durable only after `sync`
 * or `writeSynced`, and a file's creation, renaming or removal only after `syncDirectory`.
 */
export interface Disk {
  /**
   * Locks the directory against other processes until this one exits. Fails with `locked` if another process holds it.
   */
  lock(done: DiskCallback): void
  /**
   * Opens a file for reading and writing. Without `create`, a missing file is an error. `appends` enables faster synced
   * writes. With it, the caller promises that `writeSynced` calls never overlap in time, and that the file holds only
   * zeros after the range being written.
   */
  open(
    path: string,
    options: { readonly create: boolean; readonly appends?: boolean },
    done: DiskCallback<DiskFile>,
  ): void
  makeDirectory(path: string, done: DiskCallback): void
  /** Names in a directory, sorted; an empty list when it does not exist. */
  list(directory: string, done: DiskCallback<readonly string[]>): void
  rename(from: string, to: string, done: DiskCallback): void
  remove(path: string, done: DiskCallback): void
  /** Syncs a directory, which makes the creation, renaming and removal of its files durable. */
  syncDirectory(directory: string, done: DiskCallback): void
}

export interface DiskFile {
  readonly path: string
  /** Bytes written so far, synced or not. */
  readonly sizeBytes: number
  /** Writes all of `bytes` at `offset`; beyond the end the gap reads as zeros. */
  write(offsetBytes: number, bytes: Uint8Array, done: DiskCallback): void
  /** Makes everything written before this call durable (`fdatasync`). */
  sync(done: DiskCallback): void
  /** `write` followed by `sync`, as one request: a single system call where the runtime supports that. */
  writeSynced(offsetBytes: number, bytes: Uint8Array, done: DiskCallback): void
  /** Reads up to `lengthBytes`; fewer at the end of the file. */
  read(offsetBytes: number, lengthBytes: number, done: DiskCallback<Uint8Array>): void
  truncate(sizeBytes: number, done: DiskCallback): void
  close(done: DiskCallback): void
}
