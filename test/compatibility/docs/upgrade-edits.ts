import type { UpgradeEdit } from './apply-edits.ts'

const addCallerOf = {
  step: 'Pass `callerOf` to `idempotent`.',
  from: 'idempotent(dure)',
  to: "idempotent(dure, { callerOf: () => 'public' })",
}

/**
 * What a user of the previous release must change in the code of its docs, by following the changelog's upgrade steps.
 * `module` names a page whose types are checked, and `program` one that runs.
 */
export const upgradeEdits: readonly UpgradeEdit[] = [
  { ...addCallerOf, module: 'docs/guides/services.md' },
  {
    step: 'A move keeps its source until `prune`.',
    module: 'docs/reference/open-stores.md',
    from: ', keepSource: true',
    to: '',
  },
  {
    ...addCallerOf,
    module: 'docs/guides/services.md',
    from: '{ rerunAfterCrash: true }',
    to: "{ callerOf: () => 'public', rerunAfterCrash: true }",
  },
  { ...addCallerOf, module: 'docs/guides/web-frameworks.md' },
  { ...addCallerOf, module: 'docs/reference/hono.md' },
  { ...addCallerOf, program: 'docs/reference/hono.md' },
  {
    step: 'A queue with `perKey` and no `key` function refuses a job without a key.',
    program: 'docs/reference/saga.md',
    from: 'perKey: { concurrency: 2 } })',
    to: 'key: () => undefined, perKey: { concurrency: 2 } })',
  },
]
