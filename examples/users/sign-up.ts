/** Unique addresses and a list of the newest users, with secondary indexes: `node bin/run.js examples/users/sign-up.ts`. */
import { z } from 'zod'
import { DureError } from '../../src/entries/index.ts' // 'dure' in a project of your own
import { testDure } from '../../src/entries/testing.ts' // 'dure/testing' in a project of your own

await using dure = await testDure()
const users = dure.keyspace('users', {
  schema: z.object({ name: z.string(), email: z.string(), city: z.string(), joinedAt: z.date() }),
  indexes: {
    email: { by: (user) => user.email.toLowerCase(), unique: true },
    cityJoined: { by: (user) => [user.city, user.joinedAt] },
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
    await users.put(`user-${i}`, { ...signUp, joinedAt: new Date(Date.UTC(2026, 0, 1 + i)) })
  } catch (error) {
    if (!(error instanceof DureError && error.code === 'not-unique')) throw error
    console.log(`${signUp.name} cannot sign up: the address is taken`)
  }
}

console.log('ben@example.com belongs to', (await users.index('email').get('ben@example.com')).key)

const { entries } = await users.index('cityJoined').list({ prefix: ['Seoul'], reverse: true, limit: 20 })
console.log('newest in Seoul:', entries.map(({ value }) => value.name).join(', '))
