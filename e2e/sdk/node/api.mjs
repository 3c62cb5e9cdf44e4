// Prints the public API of the package in a directory, one fact per line. A later release must keep every line.
import { existsSync } from "node:fs";
import { createRequire } from "node:module";
import { resolve } from "node:path";

const dir = resolve(process.argv[2]);
const ts = createRequire(`${dir}/`)("typescript");
const { config } = ts.readConfigFile(`${dir}/tsconfig.json`, (path) => ts.sys.readFile(path));
// The package's entry points, by the prefix of their names. Releases before 0.4.0 have no limitd/testing.
const entries = Object.entries({ "": `${dir}/src/index.ts`, "testing.": `${dir}/src/testing.ts` }).filter(([, file]) => existsSync(file));
const files = entries.map(([, file]) => file);
const program = ts.createProgram(files, ts.parseJsonConfigFileContent(config, ts.sys, dir).options);
const checker = program.getTypeChecker();

function isPublic(member) {
  const declared = member.declarations?.[0];
  if (!declared || program.isSourceFileDefaultLibrary(declared.getSourceFile()) || member.name.startsWith("#")) return false;
  const hidden = ts.getCombinedModifierFlags(declared) & ts.ModifierFlags.NonPublicAccessibilityModifier;
  return !hidden && !ts.getJSDocTags(declared).some((tag) => tag.tagName.text === "internal");
}

function describeCalls(name, type) {
  for (const signature of [...type.getCallSignatures(), ...type.getConstructSignatures()]) {
    for (let n = signature.minArgumentCount; n <= signature.parameters.length; n++) console.log(name, "takes", n);
  }
}

function describe(name, type) {
  describeCalls(name, type);
  for (const part of type.isUnion() ? type.types : [type]) {
    if (part.isStringLiteral()) console.log(name, "may be", part.value);
    for (const member of checker.getPropertiesOfType(part).filter(isPublic)) {
      const path = `${name}.${member.name.replace(/@\d+$/, "")}`; // a symbol's name ends in a serial number
      console.log(path);
      if (member.flags & ts.SymbolFlags.Optional) console.log(path, "is optional");
      describeCalls(path, checker.getTypeOfSymbol(member));
    }
  }
}

for (const [prefix, file] of entries) {
  for (const exported of checker.getExportsOfModule(checker.getSymbolAtLocation(program.getSourceFile(file)))) {
    const name = prefix + exported.name;
    const symbol = exported.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(exported) : exported;
    console.log(name);
    if (symbol.flags & ts.SymbolFlags.Type) describe(name, checker.getDeclaredTypeOfSymbol(symbol));
    if (symbol.flags & ts.SymbolFlags.Value) describe(`typeof ${name}`, checker.getTypeOfSymbol(symbol));
  }
}
