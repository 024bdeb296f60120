import { AsyncLocalStorage } from 'node:async_hooks'
import { type Context, type ContextManager, ROOT_CONTEXT } from '@opentelemetry/api'

/**
 * Creates an OpenTelemetry `ContextManager` that propagates the active span across awaits and callbacks. Its `bind`
 * method supports functions, but not event emitters.
 */
export function activeContext(): ContextManager {
  const storage = new AsyncLocalStorage<Context>()
  return {
    active: () => storage.getStore() ?? ROOT_CONTEXT,
    with: (context, run, self, ...given) =>
      storage.run(context, self === undefined ? run : run.bind(self), ...given),
    bind(context, target) {
      if (typeof target !== 'function') return target
      return new Proxy(target, { apply: (...call) => storage.run(context, () => Reflect.apply(...call)) })
    },
    enable() {
      return this
    },
    disable() {
      storage.disable()
      return this
    },
  }
}
