interface Labelled {
  readonly name: string
  readonly details: Readonly<Record<string, string>>
}

/** How a span is shown. The name of its job is part of the title, because an error takes the place of the details. */
export function spanLabel({ name, details }: Labelled): { readonly title: string; readonly details: string } {
  const { 'dure.job.name': jobName, ...others } = details
  return {
    title: jobName === undefined ? name : `${name} (${jobName})`,
    details: Object.values(others).join(' '),
  }
}
