import type { OptionCheck } from '../../../support/project/read-option-checks.ts'
import type { TextFile } from '../../../support/project/source-file.ts'

/**
 * A call refuses an unknown option that resembles a known one, and ignores any other. So a new option `retryForMs` would
 * break a released program that passes `retryFor`, unless the call lists it as `recent`.
 *
 * `record` has a line for each check of the previous release, from `write-options.ts`. A check whose label it lacks
 * belongs to a new call, which no released program makes.
 */
export function checkRecentOptions(checks: readonly OptionCheck[], record: TextFile): string[] {
  const lines = Array.from(record.text.matchAll(/^(.+):(.*)$/gm), ([, label, names]) => ({
    label: label!,
    names: names!.split(' '),
  }))
  const released = Map.groupBy(lines, ({ label }) => label)

  const unlisted = checks.flatMap(({ label, suggested, place }) => {
    // Several checks may share a label. The most similar one is taken for this check's predecessor.
    const [added = []] = (released.get(label) ?? [])
      .map(({ names }) => suggested.filter((name) => !names.includes(name)))
      .sort((a, b) => a.length - b.length)
    return added.map(
      (name) =>
        `${place} adds "${name}" to ${label}, so a released program that passes a similar name would now throw: ` +
        `add '${name}' to \`recent\` in the call of checkOptionNames, or to the fifth argument of checkNames`,
    )
  })
  // Otherwise a reworded label would pass for a new call.
  const lost = [...released.keys()]
    .filter((label) => !checks.some((check) => check.label === label))
    .map(
      (label) =>
        `${record.path} lists "${label}", but no check has that label now: if you renamed it, rename it there too`,
    )
  return [...new Set([...unlisted, ...lost])]
}
