import { DureError } from '../../foundation/errors.ts'

/** Whether a node refused a request as unsupported. The request had no effect, so a fallback is safe. */
export const isRefusal = (error: unknown): boolean =>
  error instanceof DureError && error.code === 'unsupported' && error.outcome === 'failed'

/**
 * Rethrows an error. A `protocol` error becomes `unsupported` with advice to upgrade, because Dure 0.1.0 nodes report
 * unknown commands as protocol errors.
 */
export function refusedByOldNode(error: unknown): never {
  if (!(error instanceof DureError) || error.code !== 'protocol') throw error
  const message =
    'the cluster runs a version of Dure that cannot compare ranges, as transactions over lists and locks with `waitMs: 0` do, or cannot append: update its nodes'
  throw new DureError('unsupported', message, { cause: error })
}
