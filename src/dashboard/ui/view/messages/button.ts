/** A button's visible text, and its accessible name, which includes the context of its row. */
export const button = <Of>(text: string, label: (of: Of) => string) => ({ text, label })

/** Builds the labels of one chart row (lane) of the timeline: its name, and a shorter one for narrow screens. */
export const lane = (name: string, short: string) => ({ name, short })
