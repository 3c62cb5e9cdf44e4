package policy

import "crypto/sha256"

// Compiled is the result of compiling the text of a document: the document, or why there is none.
type Compiled struct {
	*Document                   // empty if Err is set
	Sum       [sha256.Size]byte // of the text
	Err       error
}

// Refusal says why the document cannot be put in force. One that was stored before is accepted
// without its unsafe settings.
func (doc *Compiled) Refusal(isNew bool) error {
	if isNew && doc.Unsafe != nil {
		return doc.Unsafe
	}
	return doc.Err
}
