// Checks bills of materials with CycloneDX's strict validator. Its arguments are their files.
const { readFileSync } = require("node:fs");
const { Validation } = require("@cyclonedx/cyclonedx-library");

/**
 * Throws unless a file is a valid bill of materials that lists libp2p, and has no URL for the platform of its builder.
 * @param {string} file
 * @returns {Promise<void>}
 */
async function validate(file) {
  const text = readFileSync(file, "utf8");
  /** @type {{specVersion: string, components: {name: string}[]}} */
  const bill = JSON.parse(text);

  const errors = await new Validation.JsonStrictValidator(bill.specVersion).validate(text);
  if (errors !== null) throw new Error(`${file} is invalid: ${JSON.stringify(errors, null, 2)}`);
  if (!bill.components.some((component) => component.name === "github.com/libp2p/go-libp2p")) throw new Error(`${file} does not list libp2p`);
  if (/pkg:golang[^"]*go(os|arch)=/.test(text)) throw new Error(`${file} has package URLs with the platform of the machine that wrote it`);
  console.log(`${file}: valid, with ${bill.components.length} components`);
}

process.argv.slice(2).forEach(validate);
