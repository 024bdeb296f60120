import { AsyncLocalStorage } from 'node:async_hooks'
import type { Around, HandlerCall } from '../../../src/blocks/core/around.ts'
import { ignore } from './draw.ts'

/** None of these may change an outcome, so every guarantee holds with each of them. */
export const AROUNDS = {
  'returns next': (_, next) => next(),
  'hides results and errors': (_, next) => next().then(ignore, ignore),
  'does not await next': (_, next) => void next(),
} satisfies Record<string, Around>

export const wrappedCall = new AsyncLocalStorage<HandlerCall>()

export const aroundOf =
  (name: keyof typeof AROUNDS): Around =>
  (call, next) =>
    wrappedCall.run(call, () => AROUNDS[name](call, next))
