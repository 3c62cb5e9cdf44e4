package auth

import (
	"bytes"
	"encoding/base64"
	"strings"
)

// AuthenticateHeader returns the user of an Authorization header with the Basic or Bearer
// scheme, or nil. tried reports whether the header held credentials.
func (s *Store) AuthenticateHeader(header string) (u *User, tried bool) {
	if s.Open() {
		return Anyone, true
	}
	scheme, token, _ := strings.Cut(header, " ")
	if strings.EqualFold(scheme, "Bearer") {
		return s.AuthenticateToken(token), true
	}
	login, err := base64.StdEncoding.DecodeString(token)
	name, password, ok := bytes.Cut(login, []byte(":"))
	if err != nil || !ok || !strings.EqualFold(scheme, "Basic") {
		return nil, false
	}
	if len(name) == 0 {
		name = []byte(DefaultUser)
	}
	return s.Authenticate(name, password), true
}
