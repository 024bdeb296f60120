import { offersForce } from '../../cluster/wire/peer-errors.ts'
import { reasonOf } from '../../foundation/after-change.ts'
import { DureError } from '../../foundation/errors.ts'

export interface Replacement {
  /** The node that is permanently lost. */
  readonly dead: number
  /** The node that replaces it. */
  readonly node: number
  /** Options to append to suggested commands so that they select the same cluster. Empty for the default one. */
  readonly where: string
  /** Whether the removal was asked for with `--force`. */
  readonly force: boolean
}

/** The steps of a replacement. Each change is idempotent. */
export interface ReplacementSteps {
  /** Current and recent members of the cluster. */
  knownNodes(): Promise<readonly number[]>
  /** Whether `node`, which is not a current member, is the id of a removed member. The check has no side effects. */
  isUsedUp(node: number): Promise<boolean>
  add(): Promise<void>
  promote(): Promise<void>
  remove(): Promise<void>
}

/**
 * Replaces a lost node with a new one, without ever shrinking the cluster. An interrupted replacement is completed by
 * repeating it, so the dead node may already be removed and the new one may already be a member.
 *
 * Errors: `invalid`, with nothing changed, if the dead node never existed; errors of the steps, extended with what
 * was done and what is left.
 */
export async function replaceMember(replacement: Replacement, steps: ReplacementSteps): Promise<void> {
  const { dead, node, where, force } = replacement
  const known = await steps.knownNodes()
  // Check before adding anything: a mistyped id would leave the cluster with an extra voter.
  if (!known.includes(dead) && !(await steps.isUsedUp(dead))) {
    throw new DureError(
      'invalid',
      `asked to replace node ${dead} by node ${node}, but there is no node ${dead} and never was: this cluster has ${known.join(', ')}. Nothing was changed: name one of these`,
    )
  }
  await steps.add()
  const forced = `dure member remove ${dead} --force${where}`
  const removal = force ? forced : `dure member remove ${dead}${where}`
  try {
    await steps.promote()
  } catch (error) {
    throw halfDone(replacement, error, {
      done: `node ${node} was added`,
      open: 'its promotion',
      left: `dure member promote ${node}${where}, then ${removal}`,
    })
  }
  try {
    await steps.remove()
  } catch (error) {
    const needsForce = !force && error instanceof DureError && offersForce(error.message)
    throw halfDone(replacement, error, {
      done: `node ${node} was added and votes`,
      open: `the removal of node ${dead}`,
      left: needsForce ? `resolve that and run ${removal}, or accept the risk with ${forced}` : removal,
    })
  }
}

interface HalfDone {
  readonly done: string
  readonly open: string
  /** The commands that complete the replacement. They are safe to repeat. */
  readonly left: string
}

/**
 * Wraps the error of one step of a member replacement, adding what was done and what is left. The step's own "Nothing
 * was changed" would be wrong for the replacement as a whole.
 */
function halfDone({ dead, node }: Replacement, error: unknown, { done, open, left }: HalfDone): unknown {
  if (!(error instanceof DureError)) return error
  const { code, outcome, retryable, retryAfterMs } = error
  const reason = reasonOf(error)
  return new DureError(
    code,
    `asked to replace node ${dead} by node ${node}: ${done}, but ${open} was not completed (${reason}). What is left to do: ${left}`,
    { outcome, retryable, ...(retryAfterMs !== undefined && { retryAfterMs }), cause: error },
  )
}
