/** Like `NoInfer`, which needs TypeScript 5.4: another argument determines the type, and this one must match it. */
export type NotInferred<Type> = [Type][Type extends unknown ? 0 : never]
