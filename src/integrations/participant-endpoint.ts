import type { Dure } from '../app/dure.ts'
import {
  type Holder,
  type HoldResponse,
  holdHandler,
  holdHeaders,
} from '../blocks/reservation/hold-handler.ts'
import { componentsOf } from './components-of.ts'

/**
 * The framework-independent core of the `participant` route handler (try-confirm-cancel). It also starts a worker that
 * completes reservations left unfinished by crashed processes.
 */
export function participantEndpoint<Body>(
  dure: Dure,
  holder: Holder<Body>,
): (header: (name: string) => string | undefined, body: Body) => Promise<HoldResponse> {
  const components = componentsOf(dure, 'participant')
  components.reservations.work()
  const respond = holdHandler(dure, holder, components.incomingRequests().participantFailed)
  // Frameworks differ in what they pass for a request without a body.
  return (header, body) => respond(header(holdHeaders.key), header(holdHeaders.phase), (body ?? null) as Body)
}
