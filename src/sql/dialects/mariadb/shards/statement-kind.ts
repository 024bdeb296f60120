import { DureError } from '../../../../foundation/errors.ts'
import { wordsOf } from '../replicas/read-only-statement.ts'

/** `rows` can't end a transaction but by an error. `of-last` is the same, and asks about the statement before it. */
export type StatementKind = 'setting' | 'begin' | 'commit' | 'rollback' | 'rows' | 'of-last'

const KINDS: readonly (readonly [RegExp, StatementKind])[] = [
  [/^(\( )*(select|with|values|insert|update|delete|replace|explain|describe|show|savepoint)\b/, 'rows'],
  [/^(release savepoint|rollback (work )?to) /, 'rows'],
  [/^set transaction /, 'setting'],
  [/^(begin( work)?$|start transaction\b)/, 'begin'],
  [/^commit( work)?$/, 'commit'],
  [/^rollback( work)?$/, 'rollback'],
]

/** Refuses every statement that is not known to leave a transaction open: MariaDB commits before many, and that would free the slot. */
export function kindOf(text: string): StatementKind {
  const words = [...wordsOf(text)]
  if (words.includes(';')) refuse('several statements in one text', 'send each by itself')
  if (words.includes(''))
    refuse('a comment that MariaDB carries out, or a quote that does not end', 'leave it out')
  const start = words.slice(0, 8).join(' ')
  const kind = KINDS.find(([form]) => form.test(start))?.[1]
  if (kind === undefined) {
    refuse(
      `"${words.slice(0, 2).join(' ')}", which may end a transaction or change the connection`,
      'use select, insert, update, delete, replace and transactions here, and each for all else',
    )
  }
  const isOfLast = words.some((word, i) => /^(row_count|found_rows)$/.test(word) && words[i + 1] === '(')
  return kind === 'rows' && isOfLast ? 'of-last' : kind
}

function refuse(found: string, advice: string): never {
  throw new DureError('invalid', `on(id) does not take ${found}: ${advice}`)
}
