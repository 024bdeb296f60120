import { DureError } from '../../foundation/errors.ts'

export function refuseMerge(found: string, advice: string): never {
  throw new DureError('invalid', `search can't merge this: ${found}. Instead: ${advice}`)
}
