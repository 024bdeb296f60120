import { close, constants, open, write } from 'node:fs'
import { BlockAppender, type BlockDevice } from '../block-appender.ts'
import { diskError } from './disk-error.ts'

const BUFFER_BYTES = 1 << 20

/**
 * `O_DIRECT` needs page-aligned memory. A resizable buffer is aligned, because V8 allocates it directly from the
 * operating system.
 */
const PagedBuffer = ArrayBuffer as new (bytes: number, options: { maxByteLength: number }) => ArrayBuffer

/** Synced appends that bypass the page cache, which costs less CPU time. */
export class DirectAppends extends BlockAppender {
  readonly #descriptor: number

  /** Yields undefined if the file system does not support direct writes. */
  static open(fullPath: string, done: (appends: DirectAppends | undefined) => void): void {
    open(fullPath, constants.O_WRONLY | constants.O_DSYNC | constants.O_DIRECT, (error, descriptor) =>
      done(error ? undefined : new DirectAppends(descriptor, fullPath)),
    )
  }

  private constructor(descriptor: number, fullPath: string) {
    super(directDevice(descriptor, fullPath))
    this.#descriptor = descriptor
  }

  close(done: () => void): void {
    // Every write on this descriptor was synced, so an error here loses nothing.
    close(this.#descriptor, () => done())
  }
}

const directDevice = (descriptor: number, fullPath: string): BlockDevice => ({
  allocate: () =>
    new Uint8Array(new PagedBuffer(BUFFER_BYTES, { maxByteLength: BUFFER_BYTES }), 0, BUFFER_BYTES),
  write: (blocks, lengthBytes, offsetBytes, done) =>
    write(descriptor, blocks, 0, lengthBytes, offsetBytes, (error, count) => {
      if (error) return done(error.code === 'EINVAL' ? 'refused' : diskError('write to', fullPath, error))
      done(count < lengthBytes ? 'short' : 'written')
    }),
})
