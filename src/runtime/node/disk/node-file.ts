import { close, constants, fdatasync, fstat, ftruncate, open, read, write } from 'node:fs'
import type { Disk, DiskCallback, DiskError, DiskFile } from '../../disk.ts'
import { privateFileMode } from '../platform/private-files.ts'
import { hasSyncedWrites } from '../platform/system.ts'
import { DirectAppends } from './direct-appends.ts'
import { diskError } from './disk-error.ts'

const settled = Promise.resolve()

/**
 * An open file with two descriptors: an ordinary one, and one opened with `O_DSYNC`, which lets `writeSynced` write and
 * sync in one system call.
 *
 * An `O_DSYNC` write does not sync earlier ordinary writes. If any of those are unsynced, `writeSynced` uses an
 * ordinary write followed by `fdatasync`.
 */
export class NodeFile implements DiskFile {
  readonly path: string
  readonly #fullPath: string
  readonly #descriptor: number
  readonly #syncedDescriptor: number | undefined
  #direct: DirectAppends | undefined
  #sizeBytes: number
  /** The number of completed changes that were made without `O_DSYNC`, and how many of them have been synced since. */
  #changes = 0
  #syncedChanges = 0

  static open(
    path: string,
    fullPath: string,
    options: Parameters<Disk['open']>[1],
    done: DiskCallback<DiskFile>,
  ): void {
    const flags = constants.O_RDWR | (options.create ? constants.O_CREAT : 0)
    open(fullPath, flags, options.create ? privateFileMode(fullPath) : undefined, (error, descriptor) => {
      if (error) return done(diskError('open', fullPath, error), undefined as never)
      fstat(descriptor, (statError, stats) => {
        if (statError) return giveUp(statError, descriptor)
        if (!hasSyncedWrites) {
          return done(undefined, new NodeFile(path, fullPath, descriptor, undefined, stats.size))
        }
        open(fullPath, constants.O_WRONLY | constants.O_DSYNC, (syncedError, synced) => {
          if (syncedError) return giveUp(syncedError, descriptor)
          const file = new NodeFile(path, fullPath, descriptor, synced, stats.size)
          if (options.appends !== true) return done(undefined, file)
          DirectAppends.open(fullPath, (direct) => {
            file.#direct = direct
            done(undefined, file)
          })
        })
      })
    })

    function giveUp(error: NodeJS.ErrnoException, descriptor: number): void {
      close(descriptor, () => done(diskError('open', fullPath, error), undefined as never))
    }
  }

  private constructor(
    path: string,
    fullPath: string,
    descriptor: number,
    syncedDescriptor: number | undefined,
    sizeBytes: number,
  ) {
    this.path = path
    this.#fullPath = fullPath
    this.#descriptor = descriptor
    this.#syncedDescriptor = syncedDescriptor
    this.#sizeBytes = sizeBytes
  }

  get sizeBytes(): number {
    return this.#sizeBytes
  }

  write(offsetBytes: number, bytes: Uint8Array, done: DiskCallback): void {
    this.#direct?.forget()
    this.#writeAll(this.#descriptor, offsetBytes, bytes, 0, (error) => {
      this.#changes++
      done(error)
    })
  }

  writeSynced(offsetBytes: number, bytes: Uint8Array, done: DiskCallback): void {
    if (this.#syncedDescriptor !== undefined && this.#changes === this.#syncedChanges) {
      // Defer the write until `Connection` has flushed this tick's outgoing messages. Those go first, because
      // replicating to another node's disk takes longer than writing to the local one.
      void settled.then(() => this.#writeInOneTrip(offsetBytes, bytes, done))
      return
    }
    this.write(offsetBytes, bytes, (error) => {
      if (error) return done(error)
      this.sync(done)
    })
  }

  #writeInOneTrip(offsetBytes: number, bytes: Uint8Array, done: DiskCallback): void {
    const throughCache = () => this.#writeAll(this.#syncedDescriptor!, offsetBytes, bytes, 0, done)
    if (this.#direct === undefined) return throughCache()
    const written: DiskCallback = (error) => {
      if (error) return done(error)
      this.#sizeBytes = Math.max(this.#sizeBytes, offsetBytes + bytes.length)
      done(undefined)
    }
    this.#direct.write(offsetBytes, bytes, this.#sizeBytes, written, throughCache)
  }

  #writeAll(
    descriptor: number,
    offsetBytes: number,
    bytes: Uint8Array,
    written: number,
    done: DiskCallback,
  ): void {
    write(descriptor, bytes, written, bytes.length - written, offsetBytes + written, (error, count) => {
      if (error) return done(diskError('write to', this.#fullPath, error))
      const total = written + count
      const end = offsetBytes + total
      if (count > 0 && end > this.#sizeBytes) this.#sizeBytes = end
      if (total === bytes.length) return done(undefined)
      if (count === 0) return done(this.#stuck())
      this.#writeAll(descriptor, offsetBytes, bytes, total, done)
    })
  }

  #stuck(): DiskError {
    return diskError('write to', this.#fullPath, new Error('the operating system wrote no bytes'))
  }

  sync(done: DiskCallback): void {
    const covered = this.#changes
    fdatasync(this.#descriptor, (error) => {
      if (error) return done(diskError('sync', this.#fullPath, error))
      if (covered > this.#syncedChanges) this.#syncedChanges = covered
      done(undefined)
    })
  }

  read(offsetBytes: number, lengthBytes: number, done: DiskCallback<Uint8Array>): void {
    const available = Math.max(0, this.#sizeBytes - offsetBytes)
    const wanted = Math.min(lengthBytes, available)
    this.#readAll(offsetBytes, Buffer.allocUnsafeSlow(wanted), 0, done)
  }

  #readAll(offsetBytes: number, target: Buffer, filled: number, done: DiskCallback<Uint8Array>): void {
    read(this.#descriptor, target, filled, target.length - filled, offsetBytes + filled, (error, count) => {
      if (error) return done(diskError('read', this.#fullPath, error), target)
      const total = filled + count
      if (count === 0 || total === target.length) return done(undefined, target.subarray(0, total))
      this.#readAll(offsetBytes, target, total, done)
    })
  }

  truncate(sizeBytes: number, done: DiskCallback): void {
    this.#direct?.forget()
    ftruncate(this.#descriptor, sizeBytes, (error) => {
      this.#changes++
      if (error) return done(diskError('truncate', this.#fullPath, error))
      this.#sizeBytes = sizeBytes
      done(undefined)
    })
  }

  close(done: DiskCallback): void {
    const direct = this.#direct
    this.#direct = undefined
    if (direct !== undefined) return direct.close(() => this.close(done))
    close(this.#descriptor, (error) => {
      const finish = (syncedError?: NodeJS.ErrnoException | null): void => {
        const first = error ?? syncedError
        done(first ? diskError('close', this.#fullPath, first) : undefined)
      }
      if (this.#syncedDescriptor === undefined) finish()
      else close(this.#syncedDescriptor, finish)
    })
  }
}
