/**
 * A substitute for `NoInfer` that also works before TypeScript 5.4. It keeps a parameter out of type inference, so that
 * the other arguments determine `Type`.
 */
export type NotInferred<Type> = [Type][Type extends unknown ? 0 : never]
