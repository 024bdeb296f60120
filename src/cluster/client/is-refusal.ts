import { DureError } from '../../foundation/errors.ts'

/** Whether a node refused a request as unsupported, so that it certainly changed nothing and may be sent in another way. */
export const isRefusal = (error: unknown): boolean =>
  error instanceof DureError && error.code === 'unsupported' && error.outcome === 'failed'

/**
 * Rethrows an error, converting `protocol` to `unsupported` with advice to upgrade: a Dure 0.1.0 node reports a command
 * that it does not know as malformed.
 */
export function refusedByOldNode(error: unknown): never {
  if (!(error instanceof DureError) || error.code !== 'protocol') throw error
  const message =
    'the cluster runs a version of Dure that cannot compare ranges, as transactions over lists and locks with `waitMs: 0` do, or cannot append: update its nodes'
  throw new DureError('unsupported', message, { cause: error })
}
