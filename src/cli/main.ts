import { createRequire } from 'node:module'
import { withoutCertificates } from '../foundation/clear-text.ts'
import { DureError } from '../foundation/errors.ts'
import { runMain } from '../runtime/node/run-main.ts'
import { commandIndex } from './command-index.ts'
import { exitCodes } from './exit-code.ts'
import { runCommandLine } from './program.ts'

/** npm, npx and the launcher each forward Ctrl-C, so signals within this window count as one key press. */
const SAME_SIGNAL_MS = 500

const interrupted = new AbortController()
const killed = new AbortController()
let interruptedAtMs = 0
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) {
  process.on(signal, () => {
    if (!interrupted.signal.aborted) {
      interruptedAtMs = performance.now()
      interrupted.abort(new DureError('aborted', `interrupted by ${signal}`, { outcome: 'unknown' }))
    } else if (performance.now() - interruptedAtMs > SAME_SIGNAL_MS) {
      killed.abort()
      // Exit after one second, which gives the listeners of the `killed` signal time to clean up.
      setTimeout(() => process.exit(exitCodes.interrupted), 1_000).unref()
    }
  })
}

// EPIPE, as in `dure list | head`, means that the reader has read enough.
process.stdout.on('error', (error: NodeJS.ErrnoException) => {
  if (error.code === 'EPIPE') process.exit(exitCodes.fine)
  throw error
})

const { version } = createRequire(import.meta.url)('../../package.json') as { version: string }

runMain(async () => {
  process.exitCode = await runCommandLine(
    process.argv.slice(2),
    {
      stdin: process.stdin,
      stdout: process.stdout,
      stderr: process.stderr,
      env: process.env,
      interrupted: interrupted.signal,
      killed: killed.signal,
      // Imported lazily, which halves the startup time of `dure status`.
      connect: async (options) => {
        const { connectRemote } = await import('../cluster/client/remote/connect-remote.ts')
        return connectRemote({
          token: process.env.DURE_USER_TOKEN,
          tls: withoutCertificates(process.env),
          ...options,
        })
      },
    },
    version,
    commandIndex,
  )
})
