import { createHash } from 'node:crypto'
import { readFileSync, realpathSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { writePrivateFileSync } from '../../runtime/node/platform/private-files.ts'
import { platform } from '../../runtime/node/platform/system.ts'

/** A socket path is limited to 104 bytes on macOS and 108 on Linux, including the terminating zero. */
const SOCKET_PATH_BYTES_MAX = 103
const RECORD = 'control.path'

/**
 * Chooses the control socket's address for a cluster directory, which must exist. The socket is in that directory, or
 * in the temporary directory if the path would be too long. Windows uses a named pipe.
 */
export function chooseControlAddress(directory: string, system: NodeJS.Platform = platform): string {
  const real = realpathSync(directory)
  const name = `dure-${createHash('sha256').update(real).digest('hex').slice(0, 16)}`
  if (system === 'win32') return `\\\\.\\pipe\\${name}`
  const inside = join(real, 'control.sock')
  return Buffer.byteLength(inside) <= SOCKET_PATH_BYTES_MAX ? inside : join(tmpdir(), `${name}.sock`)
}

/**
 * Writes the control socket's address to a file for the CLI. The CLI cannot derive the address, because the socket may
 * be in the temporary directory, which can differ between terminals.
 */
export function recordControlAddress(directory: string, address: string): void {
  writePrivateFileSync(join(directory, RECORD), `${address}\n`)
}

export function forgetControlAddress(directory: string): void {
  rmSync(join(directory, RECORD), { force: true })
}

/** Reads the control socket address that the directory's supervisor recorded; undefined if none has. */
export function findControlAddress(directory: string): string | undefined {
  try {
    return readFileSync(join(directory, RECORD), 'utf8').trim()
  } catch {
    return undefined
  }
}
