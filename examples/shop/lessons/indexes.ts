/** Secondary indexes, on a keyspace that is not partitioned: `node scripts/run.js examples/shop/lessons/indexes.ts`. */
import { DureError } from 'dure'
import { testDure } from 'dure/testing'
import type { Customer } from '../user/customers.ts'

await using dure = await testDure()
const customers = dure.keyspace<Customer & { readonly city: string }>('customers', {
  indexes: {
    email: { by: (customer) => customer.email.toLowerCase(), unique: true },
    cityJoined: { by: (customer) => [customer.city, customer.joinedAtMs] },
  },
})

const signUps = [
  { name: 'Ann', email: 'ann@example.com', city: 'Seoul' },
  { name: 'Ben', email: 'ben@example.com', city: 'Busan' },
  { name: 'Cho', email: 'cho@example.com', city: 'Seoul' },
  { name: 'Annie', email: 'Ann@example.com', city: 'Seoul' },
]
for (const [i, signUp] of signUps.entries()) {
  try {
    await customers.put(`customer-${i}`, { ...signUp, joinedAtMs: Date.UTC(2026, 0, 1 + i) })
  } catch (error) {
    if (!(error instanceof DureError && error.code === 'not-unique')) throw error
    console.log(`${signUp.name} cannot sign up: the address is taken`)
  }
}

console.log('ben@example.com belongs to', (await customers.index('email').get('ben@example.com')).key)

const { entries } = await customers.index('cityJoined').list({ prefix: ['Seoul'], reverse: true, limit: 20 })
console.log('newest in Seoul:', entries.map(({ value }) => value.name).join(', '))
