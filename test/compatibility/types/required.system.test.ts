import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { beforeAll, expect, test } from 'vitest'
import { type RequiredMembers, readRequired } from './read-required.ts'

const testdata = join(import.meta.dirname, 'testdata')

/** Results that have gained required members on purpose, by release. */
const intended: Readonly<Record<string, readonly string[]>> = {
  'd0fd73ef.txt': [
    // A worker reads these jobs, so their types are exact. A program constructs a `RemoteJob`.
    'RemoteJobs.claim(): addedAtMs isLastAttempt name',
  ],
}

let today: RequiredMembers
beforeAll(() => {
  today = readRequired(
    join(import.meta.dirname, '../../..'),
    join(import.meta.dirname, '../surface/tsconfig.json'),
  )
}, 120_000)

// A new required member breaks a program that fakes the type, or that mixes it with another in one array. See ../README.md.
test.for(readdirSync(testdata))('no type in %s has gained a required member', (file) => {
  const lines = readFileSync(join(testdata, file), 'utf8').trim().split(/\r?\n/)
  const gained = lines.flatMap((line) => {
    const [path, ...required] = line.split(' ')
    const added = today[path!]?.filter((name) => !required.includes(name)) ?? []
    return added.length === 0 ? [] : [`${path}: ${added.join(' ')}`]
  })
  expect(gained).toEqual(intended[file] ?? [])
  expect(today.JobTicket).toEqual(['id', 'token'])
})
