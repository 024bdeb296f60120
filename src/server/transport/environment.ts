import type { HttpBindings } from '@hono/node-server'

/** Hono's environment type on Node, which gives access to the raw request. */
export interface NodeEnv {
  Bindings: HttpBindings & {
    /** Set by `adminApp`, whose `incoming` has only a `url`. See `AdminRequest`. */
    readonly wasBodyRead?: (() => boolean) | undefined
  }
}
