// suite: integration
/** The contrast of the page's colours. */

import { readFileSync } from 'node:fs'
import t from 'tap'

t.test('all text is legible in the light and the dark scheme', async (t) => {
  const css = readFileSync(
    new URL('../../../../lib/operator/page/page.css', import.meta.url),
    'utf8',
  )
  const schemes = [...css.matchAll(/:root \{(.*?)\}/gs)].map(([, body = '']) =>
    Object.fromEntries(
      [...body.matchAll(/--(\w+): (#\w{6})/g)].map(([, name, hex]) => [name, hex]),
    ),
  )
  t.equal(schemes.length, 2)
  for (const { background, surface, text, muted, primary, yes, no, one, two } of schemes) {
    const white = '#ffffff'
    const pairs = { text, muted, yes, one, two }
    for (const [name, colour] of Object.entries(pairs)) {
      t.ok(contrast(colour, surface) >= 4.5, `${name} on a surface`)
    }
    t.ok(contrast(muted, background) >= 4.5, 'muted on the background')
    for (const strong of [primary, no]) t.ok(contrast(white, strong) >= 4.5, `white on ${strong}`)
  }
})

/** As WCAG defines it: from 1 to 21. */
function contrast(one = '', other = ''): number {
  const [dark = 0, light = 0] = [luminance(one), luminance(other)].sort((a, b) => a - b)
  return (light + 0.05) / (dark + 0.05)
}

function luminance(hex: string): number {
  const [red = 0, green = 0, blue = 0] = [1, 3, 5].map((at) => {
    const share = Number.parseInt(hex.slice(at, at + 2), 16) / 255
    return share <= 0.04045 ? share / 12.92 : ((share + 0.055) / 1.055) ** 2.4
  })
  return 0.2126 * red + 0.7152 * green + 0.0722 * blue
}
