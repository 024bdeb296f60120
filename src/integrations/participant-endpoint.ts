import type { Dure } from '../app/dure.ts'
import { logOf } from '../blocks/core/monitor.ts'
import {
  type Holder,
  type HoldResponse,
  holdHandler,
  holdHeaders,
  isPhase,
} from '../blocks/reservation/hold-handler.ts'
import { inServerSpan, recordStatus, requestSpan } from '../tracing/http-spans.ts'
import { componentsOf } from './components-of.ts'

const UNREADABLE_BODY: HoldResponse = {
  status: 400,
  text: 'the participant cannot read the body as JSON: check that no earlier middleware consumes it',
}

/**
 * The framework-independent core of the `participant` route handler (try-confirm-cancel). It also starts a worker that
 * completes reservations left unfinished by crashed processes.
 */
export function participantEndpoint<Body>(
  dure: Dure,
  holder: Holder<Body>,
): (header: (name: string) => string | undefined, readBody: () => unknown) => Promise<HoldResponse> {
  const components = componentsOf(dure, 'participant')
  // Throwing would keep an application from starting that works as long as nothing is cancelled.
  for (const phase of ['try', 'confirm', 'cancel'] as const) {
    if (typeof holder?.[phase] === 'function') continue
    logOf(components.context).warnOnce(
      { event: 'participant-incomplete', where: 'participant' },
      `a participant has no ${phase} function, so its ${phase} requests will fail: add one, even if it is empty`,
    )
  }
  components.reservations.work()
  const { participantFailed } = components.incomingRequests()
  const respond = holdHandler(dure, holder, participantFailed)
  return (header, readBody) => {
    const phase = header(holdHeaders.phase)
    const descriptor = requestSpan('SERVER', 'POST', isPhase(phase) ? `participant ${phase}` : 'participant')
    return inServerSpan(components.context, header, descriptor, async (span) => {
      const response = await Promise.resolve(readBody()).then(
        // Frameworks differ in what they pass for a request without a body.
        (body) => respond(header(holdHeaders.key), phase, (body ?? null) as Body),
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
