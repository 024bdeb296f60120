import { type ChildProcess, spawn } from 'node:child_process'
import { mkdtempSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'

/** The cleaner's stdin closes when its parent ends. It then gives the servers a moment to stop writing. */
const CLEANER = `
  const remove = () => require('node:fs/promises').rm(process.argv[1], { recursive: true, force: true, maxRetries: 10 })
  process.stdin.resume().once('close', () => setTimeout(remove, 300))
`

/** The cleaner of each directory, while it runs. */
const cleaners = new Map<string, ChildProcess>()

/**
 * Creates a directory that a separate process removes if this one ends first, for example by Ctrl-C. A signal handler
 * could not do that without changing how the user's program reacts to the signal.
 */
export function createTemporaryDirectory(prefix: string): string {
  const path = mkdtempSync(join(tmpdir(), prefix))
  const cleaner = spawn(process.execPath, ['--eval', CLEANER, '--', path], {
    stdio: ['pipe', 'ignore', 'inherit'],
    // Ctrl-C must not reach the cleaner, and the user's preloaded modules and debugger must not run in it.
    detached: true,
    env: { ...process.env, NODE_OPTIONS: '' },
    windowsHide: true,
  })
  cleaner.unref()
  cleaners.set(path, cleaner)
  cleaner.once('close', () => cleaners.delete(path))
  cleaner.once('error', ({ message }) =>
    process.emitWarning(
      `Dure cannot start a cleaner (${message}): after an interrupt, remove ${path} yourself`,
    ),
  )
  return path
}

/** Removes the directory with its contents, and ends its cleaner. Idempotent. */
export async function removeTemporaryDirectory(path: string): Promise<void> {
  // On Windows, a virus scanner may briefly hold a file open.
  await rm(path, { recursive: true, force: true, maxRetries: 10 })
  const cleaner = cleaners.get(path)
  if (cleaner === undefined) return
  cleaner.ref()
  await new Promise((resolve) => cleaner.once('close', resolve).kill('SIGKILL'))
}
