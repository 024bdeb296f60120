import { join } from 'node:path'
import { cases } from '../../src/ports/key-value/conformance/cases.ts'
import { workloads } from '../../src/proof/workloads/catalogue.ts'
import { readMutants } from '../mutants/mutant.ts'
import { listResults } from '../mutants/result.ts'
import { listCommands } from './cli-listing.ts'
import { listRoutes } from './http-listing.ts'
import { listOptions } from './options-listing.ts'

/** The Markdown that the site puts in place of each `<!-- listing: NAME -->`. */
export const listings: Readonly<Record<string, () => string | Promise<string>>> = {
  commands: listCommands,
  'conformance-cases': listCases,
  mutants: listMutants,
  'mutant-results': () => listResults(readMutants()),
  options: () => listOptions(join(import.meta.dirname, '../..')),
  routes: listRoutes,
  workloads: listWorkloads,
}

function listCases(): string {
  return [...Map.groupBy(cases, ({ guarantee }) => guarantee)]
    .map(([guarantee, group]) => `**${guarantee}**\n\n${group.map(({ name }) => `- ${name}`).join('\n')}`)
    .join('\n\n')
}

function listMutants(): string {
  return readMutants()
    .map(
      ({ number, name, title, bug, seenIn }) =>
        `- **${number} ${title}** (\`${number}-${name}.patch\`). ${bug} Seen in: ${seenIn}.`,
    )
    .join('\n')
}

function listWorkloads(): string {
  const rows = workloads.map(({ name, description }) => `| \`${name}\` | ${description} |`)
  return ['| `--workload` | What clients do; what is checked |', '| --- | --- |', ...rows].join('\n')
}
