import type { BlockContext } from '../../core/block-context.ts'
import { logOf } from '../../core/monitor.ts'
import { CAUSES_MAX, isStepFailure } from '../attempt/step-result.ts'
import type { SagaDefinition } from './saga-definition.ts'

/**
 * Calls a saga's `onError`. A step's error has lost its class, and `instanceof` cannot be intercepted. So this warns if
 * `onError` reads none of the fields that identify the stored copy.
 */
export async function callOnError(
  context: BlockContext,
  { name: saga, onError }: Pick<SagaDefinition, 'name' | 'onError'>,
  error: unknown,
): Promise<unknown> {
  if (!onError?.length || !isStepFailure(error)) return onError?.(error)
  const copies: Error[] = []
  for (
    let { cause } = error as Error;
    Error.isError(cause) && copies.length < CAUSES_MAX;
    cause = cause.cause
  )
    copies.push(cause)
  const lost = copies.find(({ name }) => name !== 'Error' && name !== 'DureError')?.name
  if (lost === undefined) return onError(error)
  const stopWatching = watchFields(copies)
  try {
    return await onError(error)
  } finally {
    if (!stopWatching()) {
      logOf(context).warnOnce(
        { event: 'type-changed', where: `saga ${saga}` },
        `saga ${saga}: onError gets a step's ${lost} as a stored copy, which instanceof does not match: to recognize it, look for the name "${lost}" in the chain of error.cause`,
      )
    }
  }
}

/**
 * Returns a function that stops watching, and reports whether a field was used. The first use already restores the plain
 * fields, so that the errors print as usual.
 */
function watchFields(errors: readonly Error[]): () => boolean {
  const restores: (() => void)[] = []
  const stop = (): boolean => {
    const wasUsed = restores.length === 0
    for (const restore of restores.splice(0)) restore()
    return wasUsed
  }
  for (const error of errors) {
    // Not `message`, which `structuredClone` drops if it is an accessor.
    for (const field of ['name', 'code']) {
      const plain = Object.getOwnPropertyDescriptor(error, field)
      if (!plain?.writable) continue
      // `Reflect` does not throw for an error that the application has frozen.
      restores.push(() => Reflect.defineProperty(error, field, plain))
      Reflect.defineProperty(error, field, {
        get: () => {
          stop()
          return plain.value
        },
        set: (value) => {
          plain.value = value
          stop()
        },
      })
    }
  }
  return stop
}
