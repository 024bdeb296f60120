import { join } from 'node:path'
import { type RoleDescription, roleDescriptions } from '../../src/cli/user/role-descriptions.ts'
import { logEvents } from '../../src/foundation/log-events.ts'
import { cases } from '../../src/ports/key-value/conformance/cases.ts'
import { workloads } from '../../src/proof/workloads/catalogue.ts'
import { readMutants } from '../support/read-mutants.ts'
import { listCommands } from './cli-listing.ts'
import { listRoutes } from './http-listing.ts'
import { listOptions } from './options-listing.ts'

/** The Markdown that the site puts in place of each `<!-- listing: NAME -->`. */
export const listings: Readonly<Record<string, () => string | Promise<string>>> = {
  'block-roles': () => listRoles(roleDescriptions.blocks),
  'cluster-roles': () => listRoles(roleDescriptions.cluster),
  commands: listCommands,
  'conformance-cases': listCases,
  'keyspace-roles': () => listRoles(roleDescriptions.keyspaces),
  'log-events': listLogEvents,
  mutants: listMutants,
  options: () => listOptions(join(import.meta.dirname, '../..')),
  routes: listRoutes,
  workloads: listWorkloads,
}

function listCases(): string {
  return [...Map.groupBy(cases, ({ guarantee }) => guarantee)]
    .map(([guarantee, group]) => `**${guarantee}**\n\n${group.map(({ name }) => `- ${name}`).join('\n')}`)
    .join('\n\n')
}

function listLogEvents(): string {
  const sections = { Errors: logEvents.error, Warnings: logEvents.warn, Information: logEvents.info }
  return Object.entries(sections)
    .map(([title, events]) => {
      const rows = Object.entries(events).map(([name, meaning]) => `| \`${name}\` | ${meaning} |`)
      return [`## ${title}`, '', '| `event` | Meaning |', '| --- | --- |', ...rows].join('\n')
    })
    .join('\n\n')
}

function listRoles(roles: readonly RoleDescription[]): string {
  const rows = roles.map(({ role, allows, readOnly, notes }) => {
    const details = [notes, readOnly && `To read only: \`${readOnly}\``].filter(Boolean).join('. ')
    return `| \`${role}\` | ${allows.replaceAll('*', '\\*')} | ${details} |`
  })
  return ['| Role | What it allows | Notes |', '| --- | --- | --- |', ...rows].join('\n')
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
