import { Dure } from '../../app/dure.ts'
import { downMarker } from '../../blocks/service/admin.ts'
import { checkedUrl } from '../../blocks/service/service.ts'
import { type Backoff, backoffMs } from '../../foundation/backoff.ts'
import { internal } from '../../foundation/internal.ts'
import { formatDuration } from '../../terminal/format.ts'
import { FaultAgent } from '../chaos/fault-agent.ts'
import { isResponding } from '../chaos/is-responding.ts'
import { runProgram } from '../child-process/run-program.ts'
import { type CommandContext, say, withStore } from '../command-context.ts'
import { exitCodes } from '../exit-code.ts'
import type { GlobalOptions } from '../options.ts'
import { pause } from '../pause.ts'
import { Listing } from './listing.ts'

const RESTART_BACKOFF: Backoff = { firstMs: 500, maxMs: 30_000 }
/** The restart backoff is reset once a program has run for this long. */
const HEALTHY_MS = 60_000
const POLL_MS = 1_000
/** How long an interrupted command waits for the deregistration, which needs the store, before it stops the program. */
const DEREGISTER_MS = 3_000
/**
 * If a program stops responding to health checks, it is restarted after this long. This does not apply before its first
 * response.
 */
const SILENCE_MS = 10_000

export interface RunServiceOptions extends GlobalOptions {
  readonly url?: string
  readonly allowFaults?: boolean
}

/** `dure service run`: restarts the program until it exits with code 0 or this command is interrupted. */
export async function runService(
  context: CommandContext,
  name: string,
  argv: readonly string[],
  options: RunServiceOptions,
): Promise<void> {
  if (options.url !== undefined) checkedUrl(options.url)
  const { interrupted } = context.shell
  const { stderr } = context.styles
  await withStore(context, options, 'service run', async (store) => {
    await using agent = options.allowFaults ? new FaultAgent(store, name) : undefined
    await using listing = listingOf(new Dure(store), name, options.url!)
    const stopping = new AbortController()
    const deregisterAndStop = (): void =>
      void Promise.race([listing[Symbol.asyncDispose](), pause(DEREGISTER_MS, stopping.signal)]).then(() =>
        stopping.abort(),
      )
    interrupted.addEventListener('abort', deregisterAndStop, { once: true })
    let restarts = 0
    while (!interrupted.aborted) {
      const beganMs = performance.now()
      const ended = new AbortController()
      const hung = new AbortController()
      const program = runProgram(
        argv,
        { DURE_SERVICE: name },
        { graceful: stopping.signal, urgent: AbortSignal.any([hung.signal, listing.failed]) },
        (child) => {
          if (agent !== undefined) agent.child = child
        },
      )
      const watched =
        options.url === undefined ? undefined : watch(options.url, { listing, ended: ended.signal, hung })
      const code = await program.finally(() => ended.abort())
      if (agent !== undefined) agent.child = undefined
      await watched
      listing.failed.throwIfAborted()
      if (interrupted.aborted) break
      // A hung program may exit with 0 in response to our SIGTERM, and must still be restarted.
      if (code === 0 && !hung.signal.aborted) return
      if (performance.now() - beganMs > HEALTHY_MS) restarts = 0
      const pauseMs = backoffMs(RESTART_BACKOFF, restarts++)
      const why = hung.signal.aborted ? 'stopped responding' : `exited with code ${code}`
      say(context, `${stderr('warn', 'ended')}  ${name} ${why}: restarting in ${formatDuration(pauseMs)}`)
      await pause(pauseMs, interrupted)
    }
    context.exitCode = exitCodes.interrupted
  })
}

const listingOf = (dure: Dure, name: string, url: string): Listing =>
  new Listing({
    register: () => dure.service(name).register({ url }),
    ...downMarker(dure[internal].context, name, url),
  })

/**
 * Health check: keeps the program registered only while it responds, so that no caller reaches one that is starting
 * or hung.
 */
async function watch(
  url: string,
  {
    listing,
    ended,
    hung,
  }: {
    readonly listing: Listing
    readonly ended: AbortSignal
    readonly hung: AbortController
  },
): Promise<void> {
  let answeredMs: number | undefined
  while (!ended.aborted) {
    if (await isResponding(url, ended)) {
      answeredMs = performance.now()
      listing.set(true)
    } else if (answeredMs !== undefined) {
      listing.set(false)
      if (performance.now() - answeredMs > SILENCE_MS) hung.abort()
    }
    await pause(POLL_MS, ended)
  }
  listing.set(false)
}
