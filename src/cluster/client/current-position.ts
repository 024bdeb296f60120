import type { CursorPosition } from '../wire/envelope/feed-position.ts'
import { type Call, unexpected } from './call.ts'

/** Ends the call with the place of now: after everything that finished before it. */
export function requestCurrentPosition(call: Call<CursorPosition>): void {
  call.send(
    () => ({ kind: 'cursor' }),
    (response) =>
      response.status === 'cursor' ? call.succeed(response.position) : call.fail(unexpected(response)),
  )
}
