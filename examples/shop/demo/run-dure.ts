import { execFile } from 'node:child_process'
import { fileURLToPath } from 'node:url'

export const DURE_COMMAND = fileURLToPath(new URL('bin/dure.js', import.meta.resolve('dure/package.json')))

/** Runs the `dure` command, and returns its output. */
export const runDure = (args: readonly string[]): Promise<string> =>
  new Promise((resolve, reject) => {
    execFile(process.execPath, [DURE_COMMAND, ...args], (error, stdout, stderr) => {
      if (error) reject(new Error(stderr.trim() || error.message, { cause: error }))
      else resolve(stdout + stderr)
    })
  })
