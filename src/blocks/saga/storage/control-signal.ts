import { text, utf8 } from '../../../foundation/bytes.ts'
import type { Operation } from '../../../ports/key-value/key-value-store.ts'
import { rowKey } from './saga-rows.ts'

/** The row that each pause, resume and change of a key's limits rewrites. Workers watch its range for messages anyway. */
export const controlSignalKey = (saga: string): Uint8Array => rowKey(saga, 'instruction', 'control')

/** `hash` is that of the changed key. Without it, the change concerns the whole saga. */
export const putControlSignal = (saga: string, hash = ''): Operation => ({
  kind: 'put',
  key: controlSignalKey(saga),
  value: utf8(hash),
})

export const isControlSignal = (key: Uint8Array): boolean => text(key).split('\0')[2] === 'instruction'
