import { described } from '../../foundation/described.ts'
import type { Trouble } from '../../foundation/trouble.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'

export type OnTrouble = (trouble: Trouble) => unknown

/** A URL by itself would tell nobody. */
export function checkOnTrouble(onTrouble: unknown): void {
  if (onTrouble === undefined || typeof onTrouble === 'function') return
  refuseArgument(`onTrouble is ${described(onTrouble)}`, 'give a function, such as `webhook(url)`')
}
