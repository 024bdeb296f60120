import type { ErrorDetailsBody } from '../../../../server/api/schemas.ts'
import { shellText } from '../language.tsx'
import { CodeBlock } from './parts.tsx'

interface ErrorReportProps {
  readonly message: string
  readonly details: ErrorDetailsBody | undefined
}

/** An error message that expands to its stack trace and causes, if they were stored. */
export function ErrorReport({ message, details }: ErrorReportProps) {
  if (details === undefined) return <div class="error-report problem">{message}</div>
  const stacks = [details, ...details.causes].map((error) => error.stack ?? `${error.name}: ${error.message}`)
  return (
    <details class="error-report">
      <summary class="problem">{message}</summary>
      <CodeBlock text={stacks.join(`\n\n${shellText.value.causedBy} `)} />
    </details>
  )
}
