import { expect, test } from 'vitest'
import { editModule, editProgram, invalidEdits, type UpgradeEdit } from './apply-edits.ts'

const CHANGELOG = `## Unreleased

### Upgrade steps

#### Queues

- **Replace \`push\`** with \`add\`.

### Features

- **Queues are faster.**
`
const step = 'Replace `push`'
const module = { path: 'jobs.md', code: 'mails.push(1)\nmails.push(send())\n', knownErrors: ['2,12'] }
const program = { title: 'jobs.md:3', code: 'console.log(mails.push(1)) // 1\n', output: '1\n' }
const problemsOf = (...edits: UpgradeEdit[]) =>
  invalidEdits(edits, { modules: [module], programs: [program] }, CHANGELOG)

test('an edit changes every occurrence in its module, and a known error moves with its code', () => {
  const edits = [
    { step, module: 'jobs.md', from: '.push', to: '\n  .add' },
    { step, module: 'other.md', from: 'mails', to: 'letters' },
    { step, program: 'jobs.md', from: 'mails', to: 'letters' },
  ]
  expect(editModule(module, edits)).toEqual({
    path: 'jobs.md',
    code: 'mails\n  .add(1)\nmails\n  .add(send())\n',
    knownErrors: ['4,8'],
  })
})

test('an edited program must print what its edited comments say', () => {
  const edits = [{ step, program: 'jobs.md:3', from: 'push(1)) // 1', to: 'add(1)) // $&' }]
  expect(editProgram(program, edits)).toMatchObject({
    code: 'console.log(mails.add(1)) // $&\n',
    output: '$&\n',
  })
  expect(editProgram({ ...program, output: undefined }, edits).output).toBeUndefined()
})

test('an edit needs an upgrade step, a target and a match', () => {
  const edit = { step, module: 'jobs.md', from: 'push', to: 'add' }
  expect(problemsOf(edit, { ...edit, from: 'add(1)' })).toEqual([])
  expect(problemsOf({ ...edit, step: 'Queues are faster.' })).toEqual([
    'jobs.md: the changelog has no upgrade step "Queues are faster."',
  ])
  expect(problemsOf({ ...edit, module: 'job.md' })).toEqual(['job.md: the frozen docs have no such module'])
  expect(problemsOf(edit, edit)).toEqual(['jobs.md: "push" matches nothing'])
})
