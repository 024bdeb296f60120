import { useLayoutEffect, useState } from 'preact/hooks'
import { poll } from './poll.ts'
import { Forbidden, get, type NoteAge, type Query, urlOf } from './server.ts'
import { picture } from './state.ts'
import { isLogQuiet, logEnds } from './writes.ts'

const INTERVAL_MS = 2_500
/** A node pays for each answer itself, and its page changes nothing: as with the rounds, it asks half as often. */
const ON_A_NODE = 2
/** A slow answer is asked for less often: the pause is at least this many times as long. */
const REST = 10
const PAUSE_MS_MAX = 10_000
/** Time alone changes some lists: a job becomes due. */
const QUIET_PAUSE_MS = 15_000

export interface Found<Answer> {
  readonly found: Answer | undefined
  readonly error: string | undefined
  /** The question that `found` answers: it stays until a new question has its answer. */
  readonly question?: string
}

export interface LookOptions {
  readonly intervalMs?: number | undefined
  /** It looks again at once when this changes. */
  readonly revision?: number
  /** The answer comes from rows in the log of the cluster, so it is seldom asked for while nobody writes. */
  readonly isInLog?: boolean
}

/** What `look` finds, again and again while the tab is visible. `question` must name all that the answer depends on. */
export function useLooked<Answer>(
  question: string,
  look: (noteAge: NoteAge) => Promise<Answer>,
  { intervalMs = INTERVAL_MS, revision, isInLog = false }: LookOptions = {},
): Found<Answer> {
  const [state, setState] = useState<Found<Answer>>({ found: undefined, error: undefined })
  // An ordinary effect would hold the request back until the next frame is painted.
  useLayoutEffect(() => {
    let busyMs = intervalMs
    let hasFailed = false
    let ageMs = 0
    const { stop, shortenPause } = poll({
      question,
      pauseMs(tookMs) {
        const { commands, store } = picture.peek() ?? {}
        const usualMs = commands === null && store === undefined ? ON_A_NODE * intervalMs : intervalMs
        busyMs = Math.min(PAUSE_MS_MAX, Math.max(usualMs, REST * tookMs))
        return isInLog && !hasFailed && isLogQuiet(tookMs + ageMs) ? QUIET_PAUSE_MS : busyMs
      },
      ask() {
        ageMs = 0
        return look((ms) => (ageMs = Math.max(ageMs, ms)))
      },
      take(found) {
        hasFailed = false
        setState({ found, error: undefined, question })
      },
      fail(error) {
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
export const useRoute = <Answer>(path: string, query: Query, options?: LookOptions): Found<Answer> =>
  useLooked(urlOf(path, query), () => get<Answer>(path, query), options)
