import { useLayoutEffect, useState } from 'preact/hooks'
import { poll } from './poll.ts'
import { Forbidden, get, type OnAge, type Query, urlOf } from './server.ts'
import { dashboardState } from './state.ts'
import { isLogQuiet, logEnds } from './writes.ts'

const INTERVAL_MS = 2_500
/** A node pays for each answer itself, and its page changes nothing: as with the rounds, it asks half as often. */
const NODE_INTERVAL_FACTOR = 2
/** A slow answer is asked for less often: the pause is at least this many times as long. */
const PAUSE_FACTOR = 10
const PAUSE_MS_MAX = 10_000
/** Time alone changes some lists: a job becomes due. */
const QUIET_PAUSE_MS = 15_000

export interface Polled<Result> {
  readonly found: Result | undefined
  readonly error: string | undefined
  /** The question that `found` answers: it stays until a new question has its answer. */
  readonly question?: string
}

export interface PolledOptions {
  readonly intervalMs?: number | undefined
  /** It looks again at once when this changes. */
  readonly revision?: number
  /** The answer comes from rows in the log of the cluster, so it is seldom asked for while nobody writes. */
  readonly isInLog?: boolean
}

/** What `load` finds, again and again while the tab is visible. `question` must name all that the answer depends on. */
export function usePolled<Result>(
  question: string,
  load: (onAge: OnAge) => Promise<Result>,
  { intervalMs = INTERVAL_MS, revision, isInLog = false }: PolledOptions = {},
): Polled<Result> {
  const [state, setState] = useState<Polled<Result>>({ found: undefined, error: undefined })
  // An ordinary effect would hold the request back until the next frame is painted.
  useLayoutEffect(() => {
    let busyMs = intervalMs
    let hasFailed = false
    let ageMs = 0
    const { stop, shortenPause } = poll({
      key: question,
      pauseMs(tookMs) {
        const { commands, store } = dashboardState.peek() ?? {}
        const usualMs =
          commands === null && store === undefined ? NODE_INTERVAL_FACTOR * intervalMs : intervalMs
        busyMs = Math.min(PAUSE_MS_MAX, Math.max(usualMs, PAUSE_FACTOR * tookMs))
        return isInLog && !hasFailed && isLogQuiet(tookMs + ageMs) ? QUIET_PAUSE_MS : busyMs
      },
      request() {
        ageMs = 0
        return load((ms) => (ageMs = Math.max(ageMs, ms)))
      },
      onResult(found) {
        hasFailed = false
        setState({ found, error: undefined, question })
      },
      onError(error) {
        hasFailed = true
        // The answer to an earlier question must not pass for an old answer to this one.
        setState((before) => ({
          ...(before.question === question ? before : { found: undefined }),
          error: error.message,
        }))
        // The audit has a line for each refusal, and a page may stay open for days.
        if (error instanceof Forbidden) stop()
      },
    })
    const unsubscribe = logEnds.subscribe(() => isInLog && shortenPause(busyMs))
    return () => {
      unsubscribe()
      stop()
    }
  }, [question, revision, isInLog, intervalMs])
  return state
}

/** The answer of one route, kept up to date. */
export const useRoute = <Result>(path: string, query: Query, options?: PolledOptions): Polled<Result> =>
  usePolled(urlOf(path, query), () => get<Result>(path, query), options)
