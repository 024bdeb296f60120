import type { CursorPosition } from '../wire/envelope/feed-position.ts'
import { type Call, unexpected } from './call.ts'

/** Completes the call with the current feed position, which follows every write that finished before the call. */
export function requestCurrentPosition(call: Call<CursorPosition>): void {
  call.send(
    () => ({ kind: 'cursor' }),
    (response) =>
      response.status === 'cursor' ? call.succeed(response.position) : call.fail(unexpected(response)),
  )
}
