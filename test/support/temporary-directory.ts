// This file does not import vitest, because scripts and benchmarks also use the fixtures that call it.
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'

const directories: string[] = []

/**
 * Creates the empty directory `dure-NAME-XXXXXX`. It is removed after the last hook of the current test file, when the
 * stores and servers that use it have closed, so it cannot be shared with another file.
 *
 * ```ts
 * const directory = temporaryDirectory('backup')
 * ```
 *
 * A test or a fixture that writes a lot may remove its directory sooner.
 */
export function temporaryDirectory(name: string): string {
  const directory = mkdtempSync(join(tmpdir(), `dure-${name}-`))
  directories.push(directory)
  return directory
}

export function removeTemporaryDirectories(): void {
  // A process that was just killed, or a virus scanner on Windows, may briefly hold a file open.
  for (const directory of directories.splice(0))
    rmSync(directory, { recursive: true, force: true, maxRetries: 5 })
}

// For scripts, which have no hooks. The directories of a skipped test file are removed with those of the next file.
process.once('exit', removeTemporaryDirectories)
