import type { Dure } from '../app/dure.ts'
import {
  type Holder,
  type HoldResponse,
  holdHandler,
  holdHeaders,
} from '../blocks/reservation/hold-handler.ts'
import { componentsOf } from './components-of.ts'

/** The part of `participant` that all frameworks share. It also starts the worker that finishes the reservations of processes that died. */
export function participantEndpoint<Body>(
  dure: Dure,
  holder: Holder<Body>,
): (header: (name: string) => string | undefined, body: Body) => Promise<HoldResponse> {
  const components = componentsOf(dure, 'participant')
  components.reservations.work()
  const respond = holdHandler(dure, holder, components.incomingRequests().participantFailed)
  return (header, body) => respond(header(holdHeaders.key), header(holdHeaders.phase), body)
}
