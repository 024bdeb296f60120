import { mkdir, readdir } from 'node:fs'
import { dirname, join, resolve } from 'node:path'
import type { Disk, DiskCallback, DiskError, DiskFile } from '../../disk.ts'
import { rename, syncDirectory, unlink } from '../platform/files.ts'
import { privateDirectoryMode } from '../platform/private-files.ts'
import { DirectoryLock } from './directory-lock.ts'
import { diskError } from './disk-error.ts'
import { NodeFile } from './node-file.ts'

/** Implements `Disk` for the files of one data directory, using the callback API of `node:fs`. */
export class NodeDisk implements Disk {
  readonly #root: string
  readonly #lock = new DirectoryLock()

  constructor(directory: string) {
    this.#root = resolve(directory)
  }

  lock(done: DiskCallback): void {
    this.#lock.acquire(this.#root).then(
      // Leave the promise chain, so that an error thrown by the callback is not mistaken for a lock error.
      () => setImmediate(() => sync(dirname(this.#root), done)),
      (error: DiskError) => setImmediate(() => done(error)),
    )
  }

  /** Releases the directory lock. */
  release(): void {
    this.#lock.release()
  }

  open(path: string, options: Parameters<Disk['open']>[1], done: DiskCallback<DiskFile>): void {
    NodeFile.open(path, this.#full(path), options, done)
  }

  makeDirectory(path: string, done: DiskCallback): void {
    const full = this.#full(path)
    const options = { recursive: true, mode: privateDirectoryMode(full) }
    mkdir(full, options, (error) => done(error ? diskError('create', full, error) : undefined))
  }

  list(directory: string, done: DiskCallback<readonly string[]>): void {
    const full = this.#full(directory)
    readdir(full, (error, names) => {
      if (error?.code === 'ENOENT') return done(undefined, [])
      if (error) return done(diskError('list', full, error), [])
      done(undefined, names.sort())
    })
  }

  rename(from: string, to: string, done: DiskCallback): void {
    const full = this.#full(from)
    rename(full, this.#full(to), (error) => done(error ? diskError('rename', full, error) : undefined))
  }

  remove(path: string, done: DiskCallback): void {
    const full = this.#full(path)
    unlink(full, (error) => done(error ? diskError('remove', full, error) : undefined))
  }

  syncDirectory(directory: string, done: DiskCallback): void {
    sync(this.#full(directory), done)
  }

  #full(path: string): string {
    return join(this.#root, path)
  }
}

function sync(directory: string, done: DiskCallback): void {
  syncDirectory(directory, (error) => done(error ? diskError('sync', directory, error) : undefined))
}
