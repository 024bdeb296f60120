import type { Dure } from '../app/dure.ts'
import { logOf } from '../blocks/core/monitor.ts'
import {
  type Holder,
  type HoldResponse,
  holdHandler,
  holdHeaders,
  isPhase,
} from '../blocks/reservation/hold-handler.ts'
import { parseRetention } from '../blocks/reservation/retention.ts'
import { refuseArgument } from '../ports/key-value/limits.ts'
import { inServerSpan, recordStatus, requestSpan } from '../tracing/http-spans.ts'
import { componentsOf } from './components-of.ts'

const UNREADABLE_BODY: HoldResponse = {
  status: 400,
  text: 'the participant cannot read the body as JSON: check that no earlier middleware consumes it',
}

const INVALID_RETENTION: HoldResponse = {
  status: 400,
  text: `the header ${holdHeaders.retention} is malformed or out of range: pass it on as \`dure.reserve\` sent it`,
}

type ReadHeader = (name: string) => string | undefined

/**
 * The framework-independent core of the `participant` route handler (try-confirm-cancel). It also starts a worker that
 * completes reservations left unfinished by crashed processes.
 */
export function participantEndpoint<Body>(
  dure: Dure,
  holder: Holder<Body>,
): (header: ReadHeader, readBody: () => unknown) => Promise<HoldResponse> {
  const components = componentsOf(dure, 'participant')
  for (const phase of ['try', 'confirm', 'cancel'] as const)
    if (typeof holder?.[phase] !== 'function')
      refuseArgument(`a participant has no ${phase} function`, 'add one, even if it is empty')
  components.reservations.work()
  const { participantFailed } = components.incomingRequests()
  const handle = holdHandler(dure, holder, participantFailed)
  const nowMs = (): number => components.context.runtime.clock.wallMs()
  const respond = async (header: ReadHeader, body: Body): Promise<HoldResponse> => {
    const key = header(holdHeaders.key)
    const requested = header(holdHeaders.retention)
    const retention = requested === undefined ? undefined : parseRetention(requested, nowMs)
    if (requested !== undefined && retention === undefined) return INVALID_RETENTION
    const response = await handle(key, header(holdHeaders.phase), body, retention)
    if (response.isExpired) {
      logOf(components.context).warn(
        { event: 'hold-expired', where: 'participant' },
        `participant: the hold ${key} has no record after its keepMs, so its confirm request counts as a repeat: check the hold only if this store has lost data`,
      )
    }
    return response
  }
  return (header, readBody) => {
    const phase = header(holdHeaders.phase)
    const descriptor = requestSpan('SERVER', 'POST', isPhase(phase) ? `participant ${phase}` : 'participant')
    return inServerSpan(components.context, header, descriptor, async (span) => {
      const response = await Promise.resolve(readBody()).then(
        // Frameworks differ in what they pass for a request without a body.
        (body) => respond(header, (body ?? null) as Body),
        (error: unknown) => {
          participantFailed(UNREADABLE_BODY.status, error)
          return UNREADABLE_BODY
        },
      )
      recordStatus(span, response.status, 500)
      return response
    })
  }
}
