import { expect, test } from 'vitest'
import { explainErrantTransactions } from './errant-transactions.ts'

test.for([
  ['', undefined],
  ['a:1-12,c:1-3', undefined],
  ['a:1-9,b:1,c:1-5', 'b:1'],
  ['c:1-7:admin:1-2', 'c:6-7,c:admin:2'],
] as const)('the errant transactions of "%s" are %s', ([executed, errant]) => {
  const primary = { server: 'a', executed: 'a:1-9,c:1-5:admin:1' }
  const explanation = explainErrantTransactions({ server: 'b', executed }, primary)
  if (errant === undefined) expect(explanation).toBeUndefined()
  else expect(explanation).toContain(`it has transactions that the primary lacks (${errant}), `)
})
