import { type Context, context, createContextKey, ROOT_CONTEXT, trace } from '@opentelemetry/api'

/** The key of `suppressTracing` in `@opentelemetry/core`, which the SDK and its instrumentations respect. */
export const SUPPRESS_TRACING = createContextKey('OpenTelemetry SDK Context Key SUPPRESS_TRACING')

/**
 * A context that suppresses spans only until its operation has ended. A socket keeps the context in which it was
 * opened, and in the application's pool it later runs the application's callbacks.
 */
class Suppression implements Context {
  readonly #values: Context
  readonly #operation: { readonly hasEnded: boolean }

  constructor(values: Context, operation: { readonly hasEnded: boolean }) {
    this.#values = values
    this.#operation = operation
  }

  getValue(key: symbol): unknown {
    return key === SUPPRESS_TRACING && !this.#operation.hasEnded ? true : this.#values.getValue(key)
  }

  setValue(key: symbol, value: unknown): Context {
    return new Suppression(this.#values.setValue(key, value), this.#operation)
  }

  deleteValue(key: symbol): Context {
    return new Suppression(this.#values.deleteValue(key), this.#operation)
  }
}

/**
 * Keeps instrumented drivers from creating spans until `send` has returned, or its promise has settled. `send` must not
 * run the application's code.
 */
export function withoutSpans<Result>(send: () => Result): Result {
  const operation = { hasEnded: false }
  const end = (): void => void (operation.hasEnded = true)
  let result: Result | undefined
  try {
    return (result = context.with(new Suppression(ROOT_CONTEXT, operation), send))
  } finally {
    // The caller gets the rejection.
    if (result instanceof Promise) result.then(end, end)
    else end()
  }
}

/** The active context, if its span is being recorded and has not ended. */
export function openTrace(): Context | undefined {
  const active = context.active()
  return trace.getSpan(active)?.isRecording() ? active : undefined
}

/** Calls a driver for Dure's own I/O. Its spans may join an open trace, but never start one or extend one that has ended. */
export const ownIo = <Result>(send: () => Result): Result =>
  openTrace() === undefined ? withoutSpans(send) : send()

/** Runs `work` in a context that `openTrace` has returned. */
export const inTrace = <Result>(opened: Context | undefined, work: () => Result): Result =>
  context.active() === (opened ?? ROOT_CONTEXT) ? work() : context.with(opened ?? ROOT_CONTEXT, work)

/** Starts background work outside the trace of the call that happened to cause it. It suppresses nothing. */
export const outsideTrace = <Result>(work: () => Result): Result => inTrace(undefined, work)
