import { AsyncLocalStorage } from 'node:async_hooks'

/** Identifies the running call of a background handler, such as one attempt of a job. */
export const handlerScopes = new AsyncLocalStorage<object>()
