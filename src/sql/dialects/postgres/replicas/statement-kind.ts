import { DureError } from '../../../../foundation/errors.ts'
import { wordsOf } from './read-only-statement.ts'

/**
 * What a statement needs on a shard. An `opening` one must precede the ownership check, which takes the transaction's
 * snapshot. `commit` and `rollback` need no check. An `inner` one gets no transaction of its own, so that the server
 * rejects it outside of one.
 */
export type StatementKind = 'opening' | 'commit' | 'rollback' | 'inner' | 'rows'

const KINDS: readonly (readonly [RegExp, StatementKind])[] = [
  [/^(begin|start|set|lock)\b/, 'opening'],
  [/^(commit|end)\b/, 'commit'],
  [/^(savepoint|release|prepare transaction|rollback (\w+ )?to)\b/, 'inner'],
  [/^(rollback|abort)\b/, 'rollback'],
]
const BOUNDARY = /^(begin|start|commit|end|rollback|abort|prepare transaction)\b/

/** Classifies a query. Throws if a part of it could run outside the transaction that holds the ownership check. */
export function kindOf(text: string): StatementKind {
  const words = [...wordsOf(text)]
  if (words.includes('') && text.includes('/*'))
    refuse('a nested or unterminated comment or quote: remove it')
  const starts = words.flatMap((word, i) =>
    word !== ';' && (i === 0 || words[i - 1] === ';') ? [words.slice(i, i + 3).join(' ')] : [],
  )
  if (starts.length === 1) return KINDS.find(([form]) => form.test(starts[0]!))?.[1] ?? 'rows'
  // Nothing runs after a final `commit`.
  if (starts.at(-1) === 'commit') starts.pop()
  if (starts.some((start) => BOUNDARY.test(start)))
    refuse('begin, commit or rollback among other statements: send each as a separate query')
  return 'rows'
}

function refuse(found: string): never {
  throw new DureError('invalid', `on(id) does not accept ${found}`)
}
