import { batch } from '@preact/signals'
import type { DashboardState } from '../../../../server/observer/dashboard-state.ts'
import type { Action } from '../../../action.ts'
import { type Query, searchOf } from '../../view/address.ts'
import { applyState, type NodeHistory } from '../../view/histories.ts'
import { isLockedOut, needsToken, tokenHeader } from '../access/access-token.ts'
import { range } from '../selected-time.ts'
import { dashboardState, histories, lostSince, now, refusal } from '../state.ts'
import { type Poll, poll } from './poll.ts'
import { readSoleStream } from './stream.ts'

const INTERVAL_MS = 500
/** The polling interval of a dashboard that a node serves. The node itself polls the other members once a second. */
const NODE_INTERVAL_MS = 1_000
const TIMEOUT_MS = 4_000
/** The dashboard reports the server as unreachable only after this long, so that one late response raises no alarm. */
const LOST_AFTER_MS = 2_000

const token = document.querySelector<HTMLMetaElement>('meta[name=dure-token]')?.content ?? ''

let statePoll: Poll<StateUpdate> | undefined
let answeredAt = performance.now()

/** Loads the state that the server embedded in the HTML. */
export function loadInitialState(): void {
  const given = document.querySelector('#picture')?.textContent
  if (given != null) take(JSON.parse(given), [])
}

/** The changes since polling round `after`. For round 0, this is the whole state. */
interface StateUpdate {
  readonly after: number
  readonly news: DashboardState
}

/**
 * Keeps the dashboard's state up to date. One browser tab streams the server's updates and shares them with the other
 * tabs. A tab that stops receiving updates polls the server, and then opens the stream unless another tab has it open.
 */
export function listenToServer(): void {
  statePoll = poll<StateUpdate>({
    key: 'picture',
    pauseMs: () => (dashboardState.value?.commands === null ? NODE_INTERVAL_MS : INTERVAL_MS),
    async request() {
      const first = await load(dashboardState.value?.round ?? 0)
      const result =
        first.news.began_ms === dashboardState.value?.began_ms || first.after === 0 ? first : await load(0)
      followStream(result.news.round)
      return result
    },
    fits,
    onResult({ after, news }) {
      // The stream may have delivered the same update while this request was in flight.
      if (after === 0 || fits({ after, news })) take(news, after === 0 ? [] : histories.value)
      answeredAt = performance.now()
    },
    onError(error) {
      const isRefused = error instanceof Forbidden
      if (isRefused) {
        refusal.value = error.message
        // Stop polling, because each further refused request would add an audit record.
        statePoll?.stop()
      }
      if (isRefused || performance.now() - answeredAt > LOST_AFTER_MS) lostSince.value = now.value
    },
  })
}

function followStream(after: number): void {
  readSoleStream<DashboardState>(urlOf('/v1/dashboard', { after: String(after) }), (update) => {
    const result = { after, news: update }
    after = update.round
    if (fits(result)) statePoll!.share(result)
    return fits({ after, news: update })
  })
}

/**
 * Whether a state update starts exactly at the last polling round that this tab has. It must also come from the same
 * server process, because a restarted server numbers its rounds from the start.
 */
const fits = ({ after, news }: StateUpdate): boolean =>
  dashboardState.value === undefined
    ? after === 0
    : after === dashboardState.value.round && news.began_ms === dashboardState.value.began_ms

function take(update: DashboardState, known: readonly NodeHistory[]): void {
  batch(() => {
    histories.value = applyState(known, update, range.value)
    dashboardState.value = update
    now.value = update.now_ms
    lostSince.value = undefined
  })
}

const load = async (after: number): Promise<StateUpdate> => ({
  after,
  news: await get('/v1/dashboard', { after: String(after) }),
})

/** The directory that the page is served from. An application may mount it under any path. */
const BASE_URL = location.origin + location.pathname.replace(/\/+$/, '')

export const urlOf = (path: string, query: Query): string => `${BASE_URL}${path}${searchOf(query)}`

/** Receives the age of a response that came from the server's cache. */
export type OnAge = (ageMs: number) => void

interface GetOptions {
  readonly onAge?: OnAge
  readonly cache?: RequestCache
  readonly timeoutMs?: number
}

/** The user is not authenticated or not authorized. */
export class Forbidden extends Error {}

/** The server has nothing at this URL. */
export class Missing extends Error {}

/** Sends a request with the access token, if the page has one. */
async function request(url: string, { headers, ...init }: RequestInit): Promise<Response> {
  const response = await fetch(url, { ...init, headers: { ...tokenHeader(), ...headers } })
  if (needsToken && response.status === 401) isLockedOut.value = true
  return response
}

/** Sends a GET request and returns its JSON body. Rejects with the server's error message. */
export async function get<Body>(
  path: string,
  query: Query,
  { cache = 'default', timeoutMs = TIMEOUT_MS, onAge }: GetOptions = {},
): Promise<Body> {
  const response = await request(urlOf(path, query), {
    signal: AbortSignal.timeout(timeoutMs),
    cache,
  })
  if (response.status === 401 || response.status === 403) throw new Forbidden(await errorMessage(response))
  if (response.status === 404) throw new Missing(await errorMessage(response))
  if (!response.ok) throw new Error(await errorMessage(response))
  onAge?.(1_000 * Number(response.headers.get('age')))
  return response.json()
}

/**
 * Sends a button's action to the server. Resolves to a note for the user or null, and rejects with the server's error
 * message.
 */
export async function act(action: Action): Promise<string | null> {
  const response = await change('/v1/dashboard/actions', 'POST', JSON.stringify(action), {
    'content-type': 'application/json',
  })
  const { note } = (await response.json()) as { note: string | null }
  statePoll?.pollNow()
  return note
}

/** Writes a value with compare-and-set. Rejects if the key has changed since `version`. */
export async function putValue(
  keyspace: string,
  key: string,
  value: string,
  version: number,
): Promise<number> {
  const path = `/v1/keys/${encodeURIComponent(key)}?${new URLSearchParams({ keyspace })}`
  const response = await change(path, 'PUT', value, { 'if-match': `"${version}"` })
  return ((await response.json()) as { version: number }).version
}

/** The error for a write request that the server refused or whose response never arrived. */
export class RequestError extends Error {
  readonly isOutcomeUnknown: boolean
  /** The code of the server's error, if it sent one. */
  readonly code: string | undefined

  constructor(message: string, isOutcomeUnknown: boolean, code?: string) {
    super(message)
    this.code = code
    this.isOutcomeUnknown = isOutcomeUnknown
  }
}

export async function change(
  path: string,
  method: string,
  body: string | Blob,
  headers: Record<string, string>,
): Promise<Response> {
  const init = { method, headers: { 'x-dure-token': token, ...headers }, body }
  const response = await request(urlOf(path, {}), init).catch(({ message }: Error) => {
    throw new RequestError(message, true)
  })
  if (response.ok) return response
  const { message, outcome, code } = await problemOf(response)
  throw new RequestError(
    message,
    outcome === undefined ? response.status >= 500 : outcome === 'unknown',
    code,
  )
}

const errorMessage = async (response: Response): Promise<string> => (await problemOf(response)).message

async function problemOf(
  response: Response,
): Promise<{ readonly message: string; readonly outcome?: string; readonly code?: string }> {
  // A proxy's error page is not JSON, and then the status is all that is known.
  const problem = await response.json().catch(() => undefined)
  return { message: `the server answered ${response.status}`, ...problem }
}
