import { execFile } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { hideUrls } from './hide-urls.ts'

export const DURE_COMMAND = fileURLToPath(new URL('bin/dure.js', import.meta.resolve('dure/package.json')))

/** Runs the `dure` command, and returns its output. */
export const runDure = (words: readonly string[]): Promise<string> =>
  new Promise((resolve, reject) => {
    const { args, env } = hideUrls([DURE_COMMAND, ...words])
    execFile(process.execPath, args, { env }, (error, stdout, stderr) => {
      if (error) reject(new Error(stderr.trim() || error.message, { cause: error }))
      else resolve(stdout + stderr)
    })
  })
