// Builds what is missing or outdated. The bundler runs in another process, so that a long-running command does not keep its memory.
import { spawnSync } from 'node:child_process'
import { join } from 'node:path'
import { isBuilt } from './fingerprint.js'
import { arePagesBuilt } from './pages.js'

/** Runs `npm run build`, unless dist/ was built from the current sources. */
export function ensureBuilt() {
  if (!isBuilt()) runStep('the sources could not be built', '../build.js', '--if-changed')
}

/** The sources import the bundles of the browser pages, which are not in git. */
export function ensurePagesBuilt() {
  if (!arePagesBuilt()) runStep('the browser pages could not be bundled', 'build-pages.js')
}

/**
 * Ends the process with the message `failure` if the script fails.
 * @param {string} failure
 * @param {string} script
 * @param {string[]} args
 */
function runStep(failure, script, ...args) {
  const { status, signal, error } = spawnSync(
    process.execPath,
    [join(import.meta.dirname, script), ...args],
    {
      stdio: ['ignore', 2, 2],
      // The caller's options may limit the heap, or preload a file that imports 'dure'.
      env: { ...process.env, NODE_OPTIONS: '' },
    },
  )
  if (status === 0) return
  const found = error?.message ?? signal ?? `exit code ${status}`
  process.stderr.write(`dure: ${failure} (${found}). Fix the error above, then try again.\n`)
  process.exit(1)
}
