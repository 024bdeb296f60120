import type { CopiesRequest } from '../../../wire/envelope/envelope.ts'

/** A request to another node; what it does not need is left empty. */
export const copiesRequest = (
  ask: CopiesRequest['ask'],
  rows: CopiesRequest['rows'],
  range: Partial<Pick<CopiesRequest, 'from' | 'to' | 'isReverse' | 'limit'>> = {},
): CopiesRequest => ({
  kind: 'copies',
  ask,
  rows,
  from: new Uint8Array(0),
  to: undefined,
  isReverse: false,
  limit: 0,
  ...range,
})
