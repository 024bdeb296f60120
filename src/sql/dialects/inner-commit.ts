import { DureError } from '../../foundation/errors.ts'
import type { SqlTransaction } from '../../ports/key-value/sql-transaction.ts'

type WordsOf = (text: string) => Iterable<string>

const KEYWORD = /\b(commit|rollback|abort|end|prepare)\b/i
const ENDING = /^(commit|abort|prepare transaction|rollback(?! ((work|transaction) )?to )) /

/**
 * Refuses the statements that would end a transaction which Dure has begun. The text must be inspected, because a commit
 * that the server reports cannot be taken back. Call `check` before committing: it throws a refusal that was caught.
 */
export function refuseInnerCommit(
  sql: SqlTransaction,
  wordsOf: WordsOf,
): { readonly sql: SqlTransaction; check(): void } {
  let refusal: DureError | undefined
  const query = (...given: unknown[]): unknown => {
    const text = (given[0] as { readonly text?: unknown } | undefined)?.text ?? given[0]
    if (typeof text !== 'string' || !endsTransaction(text, wordsOf))
      return Reflect.apply(sql.query, sql, given)
    refusal ??= new DureError(
      'invalid',
      'a statement tried to commit or roll back a transaction that Dure manages, so nothing is committed: return or throw instead, and use a savepoint for a nested transaction',
    )
    const callback = given.at(-1)
    return typeof callback === 'function' ? queueMicrotask(() => callback(refusal)) : Promise.reject(refusal)
  }
  return {
    sql: new Proxy(sql, { get: (_, key) => (key === 'query' ? query : Reflect.get(sql, key)) }),
    check() {
      if (refusal !== undefined) throw refusal
    },
  }
}

function endsTransaction(text: string, wordsOf: WordsOf): boolean {
  if (!KEYWORD.test(text)) return false
  const words = [...wordsOf(text)].map((word) => (/^(\w*|;)$/.test(word) ? word : '?'))
  // The tokenizer gave up, as at a nested comment.
  if (words.includes('')) return /(^|;|\*\/)\s*(commit|rollback|abort|end)\b/im.test(text)
  // `end` also closes the body of a function.
  let bodies = 0
  return `${words.join(' ')} `.split('; ').some((statement) => {
    if (/\bbegin atomic /.test(statement)) bodies++
    return ENDING.test(statement) || (/^end (work |transaction |and |$)/.test(statement) && bodies-- === 0)
  })
}
