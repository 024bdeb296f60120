import { randomBytes } from 'node:crypto'
import type { Stats } from 'node:fs'
import { type FileHandle, realpath, stat } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { pipeline } from 'node:stream/promises'
import { promisify } from 'node:util'
import { DureError } from '../../foundation/errors.ts'
import { removeSync, rename, unlink } from '../../runtime/node/platform/files.ts'
import { openPrivate } from '../../runtime/node/platform/private-files.ts'

const CHUNK_BYTES = 64 << 10
/** The names of this process's open descriptors. The shell may have redirected one to a file. */
const DESCRIPTOR = /^\/dev\/(stdout|stderr|fd\/\d+)$/

/** Runs `use` with a temporary file. The file has no name, so nothing is left behind even if the process is killed. */
export async function withSpool<Result>(use: (spool: FileHandle) => Promise<Result>): Promise<Result> {
  const path = join(tmpdir(), `dure-export-${randomBytes(8).toString('hex')}`)
  return explained(
    `a temporary file in ${tmpdir()}`,
    'free space there, or set TMPDIR to another directory',
    async () => {
      const spool = await openPrivate(path, 'ax+')
      try {
        await promisify(unlink)(path)
        return await use(spool)
      } finally {
        await spool.close()
      }
    },
  )
}

/** Reads a file from its start, and leaves it open. */
export async function* chunksOf(file: FileHandle, signal: AbortSignal): AsyncGenerator<Uint8Array> {
  for (let position = 0; ;) {
    signal.throwIfAborted()
    const { buffer, bytesRead } = await file.read(Buffer.allocUnsafe(CHUNK_BYTES), 0, CHUNK_BYTES, position)
    if (bytesRead === 0) return
    position += bytesRead
    yield buffer.subarray(0, bytesRead)
  }
}

/**
 * Whether the path is a pipe or a device, which must be written directly instead of replaced. Throws `invalid` if it is
 * a directory, or an existing file without `overwrite`.
 */
export async function isStream(path: string, overwrite: boolean): Promise<boolean> {
  const found = await existing(path)
  if (found === undefined) return false
  if (found.isDirectory()) throw new DureError('invalid', `${path} is a directory: name a file in it`)
  if (!found.isFile() || DESCRIPTOR.test(path)) return true
  if (overwrite) return false
  throw new DureError('invalid', `${path} already exists: name another file, or add --overwrite`)
}

export const writeStream = (path: string, chunks: AsyncIterable<string | Uint8Array>): Promise<void> =>
  explained(path, 'check the program that reads it', async () =>
    pipeline(chunks, (await openPrivate(path, 'a')).createWriteStream()),
  )

/** Runs `write` on a private temporary file, and renames that file to `path` only when it is complete and on disk. */
export function writeAtomically<Result>(
  path: string,
  write: (file: FileHandle) => Promise<Result>,
): Promise<Result> {
  return explained(path, 'check that its directory exists, is writable and has free space', async () => {
    const replaced = await existing(path)
    // If `path` is a symbolic link, replace the file that it points to and keep the link.
    const final = replaced === undefined ? path : await realpath(path)
    const partial = `${final}.${randomBytes(4).toString('hex')}.partial`
    const file = await openPrivate(partial, 'ax')
    try {
      const result = await write(file)
      await file.sync()
      await file.close()
      await promisify(rename)(partial, final)
      return result
    } finally {
      await file.close()
      removeSync(partial)
    }
  })
}

const existing = (path: string): Promise<Stats | undefined> =>
  explained(path, 'check the path', () =>
    stat(path).catch((error: NodeJS.ErrnoException) => {
      if (error.code === 'ENOENT') return undefined
      throw error
    }),
  )

/** Runs a file operation, and converts its file-system errors into an `invalid` error that includes `advice`. */
async function explained<Result>(what: string, advice: string, run: () => Promise<Result>): Promise<Result> {
  try {
    return await run()
  } catch (cause) {
    if (!(cause instanceof Error) || !('syscall' in cause)) throw cause
    throw new DureError('invalid', `${what} cannot be written (${cause.message}): ${advice}`, { cause })
  }
}
