import type { UpgradeEdit } from './apply-edits.ts'

/**
 * What a user of the previous release must change in the code of its docs, by following the changelog's upgrade steps.
 *
 * ```ts
 * {
 *   step: '`kafka()` refuses unknown options.',
 *   module: 'docs/stores/kafka.md', // or, for a program that runs: program: 'docs/stores/kafka.md:8'
 *   from: 'ssl: true',
 *   to: 'tls: {}',
 * }
 * ```
 */
export const upgradeEdits: readonly UpgradeEdit[] = []
